// SPDX-License-Identifier: Apache-2.0
#include "server-lite/keyring/keyring_config.h"

#include <cstdlib>
#include <map>

#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::server {
namespace {

// The settings of one `keyring` block. Each setting is removed when it is read, so any that remain at the end
// are unknown.
class KeyringSettings {
 public:
    explicit KeyringSettings(const agentconfig::Keyring& block)
        : unread_(block.settings().fields().begin(), block.settings().fields().end()) {}

    // Returns the setting `name`, or `inherited` if the block omits it.
    std::string text(const std::string& name, const std::string& inherited = "") {
        if (const auto entry = unread_.extract(name)) {
            const auto& value = entry.mapped();
            if (value.has_bool_value()) return value.bool_value() ? "true" : "false";
            if (!value.has_string_value()) problems_.push_back(name + " must be a string");
            if (!value.string_value().empty()) return value.string_value();
        }
        return inherited;
    }

    bool flag(const std::string& name, bool inherited = false) {
        const auto value = to_lower(text(name, inherited ? "true" : "false"));
        if (value != "true" && value != "false") problems_.push_back(name + " must be true or false");
        return value == "true";
    }

    Status finish() {
        for (const auto& entry : unread_) problems_.push_back(fmt::format("unknown key {:?}", entry.first));
        if (problems_.empty()) return {};
        return Error(Code::InvalidArgument, join(problems_, "; "));
    }

 private:
    std::map<std::string, model::Value> unread_;
    std::vector<std::string> problems_;
};

Result<TransitKey> read_transit_block(KeyringSettings& settings, const agentconfig::AgentConfig& config) {
    DROVER_TRY(auto vault, default_vault(config));
    vault.address = settings.text("address", vault.address);
    vault.token = settings.text("token", vault.token);
    vault.namespace_name = settings.text("namespace", vault.namespace_name);
    auto& tls = vault.tls;
    tls.ca_file = settings.text("tls_ca_cert", tls.ca_file);
    tls.ca_dir = settings.text("tls_ca_path", tls.ca_dir);
    tls.cert_file = settings.text("tls_client_cert", tls.cert_file);
    tls.key_file = settings.text("tls_client_key", tls.key_file);
    tls.server_name = settings.text("tls_server_name", tls.server_name);
    tls.skip_verify = settings.flag("tls_skip_verify", tls.skip_verify);
    const bool renew_token = !settings.flag("disable_renewal");
    const auto mount = settings.text("mount_path");
    const auto key_name = settings.text("key_name");
    for (const char* label : {"name", "key_id_prefix"}) settings.text(label);  // accepted but unused
    DROVER_CHECK(settings.finish());

    auto segments = split(mount, '/');
    std::erase(segments, "");
    if (segments.empty() || key_name.empty())
        return Error(Code::InvalidArgument, "set both mount_path and key_name");
    segments.push_back(key_name);
    return TransitKey{.path = join(segments, "/"), .vault = std::move(vault), .renew_token = renew_token};
}

}  // namespace

Result<std::vector<TransitKey>> read_keyring_blocks(const agentconfig::AgentConfig& config) {
    std::vector<TransitKey> keys;
    int active_blocks = 0;
    bool only_aead = true;
    for (const auto& block : config.keyring()) {
        KeyringSettings settings(block);
        const bool active = settings.flag("active");
        if (active) ++active_blocks;
        if (block.provider() == "aead") continue;
        only_aead = false;
        if (block.provider() == "transit") {
            DROVER_TRY(auto key, read_transit_block(settings, config).context("keyring \"transit\""));
            key.active = active;
            keys.push_back(std::move(key));
        } else if (active) {
            return make_error(Code::Unimplemented,
                              "keyring {:?}: drover cannot encrypt root keys with this provider; use "
                              "\"transit\", or remove the block",
                              block.provider());
        }
    }
    if (active_blocks != 1 && !only_aead)
        return make_error(Code::InvalidArgument, "keyring: {} blocks have active = true, expected one",
                          active_blocks);
    return keys;
}

}  // namespace drover::server
