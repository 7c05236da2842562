// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/signature_policy.h"

#include <algorithm>

#include "base/files.h"
#include "base/json.h"
#include "drivers/images/limits.h"
#include "drivers/images/registries_conf.h"

namespace drover::drivers::images {
namespace {

// Returns the scopes that include the image, the most specific first.
std::vector<std::string> policy_scopes(const ImageRef& image) {
    std::vector<std::string> scopes{image.text(), image.repository};
    for (std::string name = image.repository; name.find('/') != name.npos;) {
        name.resize(name.rfind('/'));
        scopes.push_back(name);
    }
    const std::string host = image.registry.substr(0, image.registry.find(':'));
    for (size_t dot = host.find('.'); dot != host.npos; dot = host.find('.', dot + 1))
        scopes.push_back("*" + host.substr(dot));
    scopes.emplace_back();
    return scopes;
}

bool requires_nothing(const nlohmann::json& requirements) {
    return requirements.is_array() && !requirements.empty() &&
           std::all_of(requirements.begin(), requirements.end(), [](const nlohmann::json& requirement) {
               return requirement.size() == 1 && text_at(requirement, "type") == "insecureAcceptAnything";
           });
}

}  // namespace

bool policy_accepts_anything(std::string_view policy, const ImageRef& image) {
    const auto document = try_parse_json(policy);
    const auto *fallback = member_at(document, "default"), *transports = member_at(document, "transports");
    if (!fallback || document.size() != (transports ? 2 : 1) || (transports && !transports->is_object()))
        return false;
    if (const auto* scopes = member_at(document, "transports", "docker")) {
        if (!scopes->is_object()) return false;
        for (const std::string& scope : policy_scopes(image))
            if (const auto* requirements = member_at(*scopes, scope.c_str()))
                return requires_nothing(*requirements);
    }
    return requires_nothing(*fallback);
}

bool needs_policy_check(const ImageRef& image) {
    for (const std::string& path :
         {user_config_path("policy.json"), std::string("/etc/containers/policy.json")}) {
        const auto policy = read_file(path, kDocumentBytesMax);
        if (policy) return !policy_accepts_anything(*policy, image);
        if (policy.error().code() != Code::NotFound) return true;
    }
    return false;
}

}  // namespace drover::drivers::images
