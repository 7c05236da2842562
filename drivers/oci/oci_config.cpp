// SPDX-License-Identifier: Apache-2.0
#include "drivers/oci/oci_config.h"

#include "base/docker_daemon.h"
#include "base/ip_address.h"
#include "drover/resolv_conf.h"
#include "net/bridge.h"

namespace drover::drivers::oci {
namespace {

const sdk::Schema<OciPluginConfig>& own_schema() {
    using C = OciPluginConfig;
    static const auto schema = sdk::Schema<C>()
                                   .optional("runtime", &C::runtime)
                                   .optional("data_root", &C::data_root)
                                   .optional("bridge_name", &C::bridge_name)
                                   .optional("bridge_subnet", &C::bridge_subnet)
                                   .optional("bridge_subnet_ipv6", &C::bridge_subnet_ipv6)
                                   .optional("bridge_mtu", &C::bridge_mtu)
                                   .optional("bridge_dns", &C::bridge_dns);
    return schema;
}

Error needs_daemon(std::string_view key, std::string_view value) {
    return make_error(Code::InvalidArgument,
                      "{}: {:?} needs a Docker daemon; remove it, or use the docker driver", key, value);
}

Status refuse_daemon_options(const std::string& key, const sdk::Value& value) {
    if (const auto* list = value.as_list()) {
        for (const auto& item : *list) DROVER_CHECK(refuse_daemon_options(key, item));
    } else if (const auto* map = value.as_map()) {
        for (const auto& [name, item] : *map) {
            if (needs_docker_daemon(key, name)) return needs_daemon(key, name);
            DROVER_CHECK(refuse_daemon_options(key.empty() ? name : key + "." + name, item));
        }
    } else if (const auto* text = value.as_string()) {
        const bool is_source = key == "volumes" || key == "mount.source" || key == "mounts.source";
        if (needs_docker_daemon(key, *text) ||
            (is_source && is_docker_socket(text->substr(0, text->find(':')))))
            return needs_daemon(key, *text);
    } else if (const bool* flag = value.as_bool(); flag && *flag && needs_docker_daemon(key, "true")) {
        return needs_daemon(key, "true");
    }
    return {};
}

}  // namespace

net::Bridge OciPluginConfig::bridge() const {
    const auto resolvers = sdk::host_resolvers();
    const bool forwards_dns = bridge_dns.empty() && resolvers.need_forwarding(!bridge_subnet_ipv6.empty());
    return {.name = bridge_name,
            .subnet = bridge_subnet,
            .subnet_ipv6 = bridge_subnet_ipv6,
            .hairpin = true,
            .resolver = forwards_dns ? resolvers.loopback : ""};
}

sdk::HclSpec plugin_config_spec() {
    sdk::HclSpec spec = docker_plugin_schema().spec();
    for (const char* key : {"container_exists_attempts", "endpoint", "extra_labels", "infra_image",
                            "infra_image_pull_timeout", "logging", "nvidia_runtime"})
        spec.attributes.erase(key);
    spec.attributes.merge(own_schema().spec().attributes);
    return spec;
}

Result<OciPluginConfig> decode_plugin_config(std::string_view msgpack) {
    DROVER_TRY(OciPluginConfig config, own_schema().decode(msgpack));
    DROVER_CHECK(net::validate(config.bridge()).context("bridge_name and bridge_subnet"));
    if (!config.data_root.empty() && !config.data_root.starts_with('/'))
        return make_error(Code::InvalidArgument, "data_root: expected an absolute path, found {:?}",
                          config.data_root);
    if (config.bridge_mtu != 0 && (config.bridge_mtu < 576 || config.bridge_mtu > UINT16_MAX))
        return make_error(Code::InvalidArgument, "bridge_mtu: expected 576 to 65535, found {}",
                          config.bridge_mtu);
    for (const auto& server : config.bridge_dns)
        if (ip_address_bytes(server).empty() || server.starts_with("127.") || server == "::1")
            return make_error(Code::InvalidArgument,
                              "bridge_dns: expected an IP address other than loopback, found {:?}", server);
    DockerPluginConfig& docker = config.docker;
    DROVER_TRY(docker, docker_plugin_schema().decode(msgpack));
    docker.driver = "oci";
    if (docker.dangling().period.count() <= 0)
        return make_error(Code::InvalidArgument, "gc.dangling_containers.period: must be positive");
    // This driver is available without the operator choosing it, so its defaults must not expose the host.
    if (!docker.allow_privileged) {
        auto& allowed = docker.allowed_modes;
        if (!allowed) allowed = DockerAllowedModes();
        if (!allowed->devices) allowed->devices.emplace();
        if (!allowed->security_opt) allowed->security_opt.emplace().push_back("no-new-privileges*");
    }
    return config;
}

Result<DockerTaskConfig> decode_task_config(std::string_view msgpack) {
    DROVER_TRY(DockerTaskConfig config, docker_task_schema().decode(msgpack));
    DROVER_CHECK(refuse_daemon_options("", docker_task_schema().encode_value(config)));
    return config;
}

}  // namespace drover::drivers::oci
