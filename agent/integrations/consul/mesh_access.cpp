// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/consul/mesh_access.h"

#include "agent/integrations/consul/attributes.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/host_port.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "http/url.h"
#include "model/integration_env.h"
#include "proto/agent/config.pb.h"
#include "proto/model/node.pb.h"

namespace drover::agent {
namespace {

constexpr int64_t kBootstrapNs = 20 * kSecond;
constexpr size_t kPemBytesMax = 1 << 20;

bool uses_tls(const ConsulClient& consul) {
    return consul.address().starts_with("https://");
}

std::string server_name_override(const ConsulClient& consul) {
    return model::cluster_variable("CONSUL_TLS_SERVER_NAME", consul.cluster());
}

std::string attribute_of(const ConsulClient& consul, const model::Node& node, const char* name) {
    const auto found = node.attributes().find(consul_attribute(consul.cluster(), name));
    return found == node.attributes().end() ? "" : found->second;
}

const std::string& grpc_ca_file(const ConsulClient& consul) {
    return consul.block().grpc_ca_file().empty() ? consul.block().ca_file() : consul.block().grpc_ca_file();
}

// Returns whether to connect to Consul's gRPC API with TLS. Without a configured gRPC address, the TLS port
// is preferred if a CA is configured to verify it.
bool grpc_uses_tls(const ConsulClient& consul, const model::Node& node) {
    const auto& block = consul.block();
    if (!block.grpc_ca_file().empty() || block.grpc_address().starts_with("https://")) return true;
    return block.grpc_address().empty() && !block.ca_file().empty() &&
           !attribute_of(consul, node, "grpc_tls").empty();
}

Result<std::string> find_consul_program() {
    if (auto found = find_program("consul")) return std::move(*found);
    return make_error(
        Code::FailedPrecondition,
        "the program `consul`, which writes Envoy's configuration, is not in the agent's PATH ({})",
        search_path());
}

}  // namespace

std::string consul_http_target(const ConsulClient& consul) {
    const auto url = http::parse_url(consul.address());
    return url ? join_host_port(url->host, url->port) : consul.address();
}

std::string consul_grpc_target(const ConsulClient& consul, const model::Node& node) {
    const auto& configured = consul.block().grpc_address();
    for (const std::string_view scheme : {"http://", "https://"})
        if (configured.starts_with(scheme)) return configured.substr(scheme.size());
    if (!configured.empty()) return configured;
    const auto url = http::parse_url(consul.address());
    const auto port = attribute_of(consul, node, grpc_uses_tls(consul, node) ? "grpc_tls" : "grpc");
    return join_host_port(url ? url->host : "127.0.0.1", parse_int(port).value_or(8502));
}

Result<MeshAccess> envoy_bootstrap(const ConsulClient& consul, const model::Node& node,
                                   const EnvoyStart& start) {
    DROVER_TRY(const auto program, find_consul_program());
    const bool tls = grpc_uses_tls(consul, node);
    const char* scheme = start.grpc.starts_with("unix://") ? "" : tls ? "https://" : "http://";
    std::vector<std::string> command{program,
                                     "connect",
                                     "envoy",
                                     "-bootstrap",
                                     "-proxy-id=" + start.proxy_id,
                                     fmt::format("-grpc-addr={}{}", scheme, start.grpc),
                                     "-admin-bind=" + start.admin,
                                     "-address=" + start.ready};
    if (!start.gateway.empty()) command.push_back("-gateway=" + start.gateway);
    // Pass credentials in the environment, since any local user can read arguments.
    const auto& block = consul.block();
    std::vector<std::string> environment;
    for (const auto& [name, value] : std::initializer_list<std::pair<const char*, std::string>>{
             {"CONSUL_HTTP_ADDR", consul.address()},
             {"CONSUL_HTTP_TOKEN", start.token},
             {"CONSUL_HTTP_AUTH", block.auth()},
             {"CONSUL_HTTP_SSL_VERIFY", block.has_verify_ssl() && !block.verify_ssl() ? "false" : ""},
             {"CONSUL_CACERT", block.ca_file()},
             {"CONSUL_CAPATH", model::cluster_variable("CONSUL_CAPATH", consul.cluster())},
             {"CONSUL_TLS_SERVER_NAME", server_name_override(consul)},
             {"CONSUL_NAMESPACE", block.namespace_() == "default" ? "" : block.namespace_()},
             {"CONSUL_CLIENT_CERT", block.cert_file()},
             {"CONSUL_CLIENT_KEY", block.key_file()},
             {"CONSUL_GRPC_CACERT", tls ? grpc_ca_file(consul) : ""}})
        if (!value.empty()) environment.push_back(fmt::format("{}={}", name, value));
    DROVER_TRY(auto ran, run_command(command, {.timeout_ns = kBootstrapNs, .environment = &environment}));
    if (ran.exit_code == 0)
        return MeshAccess{.env = {}, .files = {{"envoy_bootstrap.json", std::move(ran.output)}}};
    return make_error(Code::Unavailable, "`consul connect envoy -bootstrap` exited with code {}: {}{}",
                      ran.exit_code, trim(ran.error_output),
                      start.token.empty()
                          ? " (a Consul with ACLs needs consul.service_identity in this agent's "
                            "configuration)"
                          : "");
}

Result<MeshAccess> native_access(const ConsulClient& consul, const std::string& target,
                                 const std::string& secrets) {
    MeshAccess out{.env = {{"CONSUL_HTTP_ADDR", target}}, .files = {}};
    if (!uses_tls(consul)) return out;
    const auto& block = consul.block();
    out.env["CONSUL_HTTP_SSL"] = "true";
    const auto name_override = server_name_override(consul);
    out.env["CONSUL_TLS_SERVER_NAME"] =
        name_override.empty() ? http::parse_url(consul.address())->host : name_override;
    if (block.has_verify_ssl() && !block.verify_ssl()) out.env["CONSUL_HTTP_SSL_VERIFY"] = "false";
    const auto share = [&](const char* variable, const char* name, const std::string& path) -> Status {
        if (path.empty()) return {};
        DROVER_TRY(out.files[name], read_file(path, kPemBytesMax));
        out.env[variable] = join_path(secrets, name);
        return {};
    };
    DROVER_CHECK(share("CONSUL_CACERT", "consul_ca_file.pem", block.ca_file()));
    if (!block.share_ssl()) return out;
    DROVER_CHECK(share("CONSUL_CLIENT_CERT", "consul_cert_file.pem", block.cert_file()));
    DROVER_CHECK(share("CONSUL_CLIENT_KEY", "consul_key_file.pem", block.key_file()));
    return out;
}

}  // namespace drover::agent
