// SPDX-License-Identifier: Apache-2.0
// Implements the schema functions of drover/image.h.
#include "drover/image.h"

namespace drover::sdk {
namespace {

using OptionalDuration = std::optional<std::chrono::nanoseconds>;

struct RequestKeys {
    std::string image, load;
    std::optional<RegistryLogin> auth;
    bool auth_soft_fail = false, force_pull = false;
    OptionalDuration pull_timeout;
};
struct AuthKeys {
    std::string config, helper;
};
struct GcKeys {
    bool image = true;
    OptionalDuration image_delay;
};
struct SettingsKeys {
    std::optional<AuthKeys> auth;
    std::optional<GcKeys> gc;
    std::string data_root;
    OptionalDuration pull_timeout, pull_activity_timeout;
};

Schema<RequestKeys> request_schema() {
    const auto login = Schema<RegistryLogin>()
                           .optional("username", &RegistryLogin::username)
                           .optional("password", &RegistryLogin::password)
                           .optional("email", &RegistryLogin::email)
                           .optional("server_address", &RegistryLogin::server_address);
    return Schema<RequestKeys>()
        .optional("image", &RequestKeys::image)
        .block("auth", &RequestKeys::auth, login)
        .optional("auth_soft_fail", &RequestKeys::auth_soft_fail)
        .optional("force_pull", &RequestKeys::force_pull)
        .optional("image_pull_timeout", &RequestKeys::pull_timeout)
        .optional("load", &RequestKeys::load);
}

Schema<SettingsKeys> settings_schema() {
    const auto auth =
        Schema<AuthKeys>().optional("config", &AuthKeys::config).optional("helper", &AuthKeys::helper);
    const auto gc =
        Schema<GcKeys>().optional("image", &GcKeys::image).optional("image_delay", &GcKeys::image_delay);
    return Schema<SettingsKeys>()
        .block("auth", &SettingsKeys::auth, auth)
        .block("gc", &SettingsKeys::gc, gc)
        .optional("data_root", &SettingsKeys::data_root)
        .optional("image_pull_timeout", &SettingsKeys::pull_timeout)
        .optional("pull_activity_timeout", &SettingsKeys::pull_activity_timeout);
}

}  // namespace

HclSpec with_image_request(HclSpec own) {
    own.attributes.merge(request_schema().spec().attributes);
    return own;
}

Result<ImageRequest> decode_image_request(std::string_view msgpack) {
    DROVER_TRY(const RequestKeys keys, request_schema().decode(msgpack));
    ImageRequest request{.image = keys.image,
                         .auth = keys.auth,
                         .auth_soft_fail = keys.auth_soft_fail,
                         .force_pull = keys.force_pull,
                         .load = keys.load};
    if (keys.pull_timeout) request.pull_timeout_ns = keys.pull_timeout->count();
    return request;
}

std::vector<std::string> image_request_keys() {
    const HclSpec spec = request_schema().spec();
    std::vector<std::string> keys;
    keys.reserve(spec.attributes.size());
    for (const auto& attribute : spec.attributes) keys.push_back(attribute.first);
    return keys;
}

HclSpec with_image_settings(HclSpec own) {
    own.attributes.merge(settings_schema().spec().attributes);
    return own;
}

Result<ImageSettings> decode_image_settings(std::string_view msgpack) {
    DROVER_TRY(const SettingsKeys keys, settings_schema().decode(msgpack));
    if (!keys.data_root.empty() && !keys.data_root.starts_with('/'))
        return make_error(Code::InvalidArgument, "data_root: expected an absolute path, found {:?}",
                          keys.data_root);
    const AuthKeys auth = keys.auth.value_or(AuthKeys());
    const GcKeys gc = keys.gc.value_or(GcKeys());
    ImageSettings settings{.auth_config = auth.config,
                           .auth_helper = auth.helper,
                           .data_root = keys.data_root,
                           .collect_unused = gc.image};
    if (gc.image_delay) settings.collection_delay_ns = gc.image_delay->count();
    if (keys.pull_timeout) settings.pull_timeout_ns = keys.pull_timeout->count();
    if (keys.pull_activity_timeout) settings.pull_activity_timeout_ns = keys.pull_activity_timeout->count();
    return settings;
}

}  // namespace drover::sdk
