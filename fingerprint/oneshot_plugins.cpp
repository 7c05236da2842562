// SPDX-License-Identifier: Apache-2.0
// Records the installed secret and host volume plugins as node attributes, which placement depends on.
#include "base/log.h"
#include "fingerprint/detector.h"
#include "oneshot/plugins.h"

namespace drover::fingerprint {
namespace {

void add_plugin_versions(oneshot::Kind kind, const std::string& folder, std::string_view family,
                         model::Node& node) {
    for (const auto& [name, version] : oneshot::versions(kind, folder)) {
        const auto key = fmt::format("plugins.{}.{}.version", family, name);
        if (version && !node.attributes().contains(key))
            set_attribute(node, key, *version);
        else
            log::warn("client.fingerprint_mgr", "skipping a plugin",
                      {{"file", folder + "/" + name},
                       {"error", version ? "a built-in plugin has this name" : version.error().message()}});
    }
}

std::string plugin_folder(const Input& input, const std::string& configured, const char* usual) {
    return input.root + (configured.empty() ? input.data_dir + usual : configured);
}

}  // namespace

Status detect_secrets_plugins(const Input& input, model::Node& node) {
    set_attribute(node, "plugins.secrets.nomad.version", "1.0.0");
    set_attribute(node, "plugins.secrets.vault.version", "1.0.0");
    const auto common =
        plugin_folder(input, input.config.client().common_plugin_dir(), oneshot::kCommonPluginDir);
    add_plugin_versions(oneshot::Kind::Secrets, common + oneshot::kSecretsFolder, "secrets", node);
    return {};
}

Status detect_host_volume_plugins(const Input& input, model::Node& node) {
    const auto& configured = input.config.client().host_volume_plugin_dir();
    add_plugin_versions(oneshot::Kind::HostVolume,
                        plugin_folder(input, configured, oneshot::kHostVolumePluginDir), "host_volume", node);
    return {};
}

}  // namespace drover::fingerprint
