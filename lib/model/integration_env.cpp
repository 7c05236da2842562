// SPDX-License-Identifier: Apache-2.0
#include "model/integration_env.h"

#include <cstdlib>

#include "base/files.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::model {
namespace {

constexpr uint64_t kTokenFileBytesMax = 16u << 10;

struct KeyVariable {
    const char *key, *variable;
};

std::string cluster_variable_name(const std::string& name, const std::string& cluster) {
    return cluster.empty() || cluster == "default" ? name : name + "_" + cluster;
}

Status apply_variables(google::protobuf::Message& block, const std::string& cluster,
                       std::initializer_list<KeyVariable> variables) {
    const auto* reflection = block.GetReflection();
    for (const auto& [key, variable] : variables) {
        const auto* field = block.GetDescriptor()->FindFieldByName(key);
        const auto value = cluster_variable(variable, cluster);
        if (value.empty()) continue;
        if (field->type() == google::protobuf::FieldDescriptor::TYPE_STRING) {
            if (reflection->GetString(block, field).empty()) reflection->SetString(&block, field, value);
        } else if (!reflection->HasField(block, field)) {
            const auto word = to_lower(value);
            const bool on = word == "true" || word == "t" || word == "1";
            if (!on && word != "false" && word != "f" && word != "0")
                return make_error(Code::InvalidArgument, "{} is {:?}, expected true or false",
                                  cluster_variable_name(variable, cluster), value);
            reflection->SetBool(&block, field, on);
        }
    }
    return {};
}

}  // namespace

std::string cluster_variable(const std::string& name, const std::string& cluster) {
    const char* value = std::getenv(cluster_variable_name(name, cluster).c_str());
    return value != nullptr ? value : "";
}

Status apply_environment(agentconfig::Consul& block) {
    DROVER_CHECK(apply_variables(block, block.name(),
                                 {{"address", "CONSUL_HTTP_ADDR"},
                                  {"auth", "CONSUL_HTTP_AUTH"},
                                  {"ca_file", "CONSUL_CACERT"},
                                  {"cert_file", "CONSUL_CLIENT_CERT"},
                                  {"grpc_address", "CONSUL_GRPC_ADDR"},
                                  {"grpc_ca_file", "CONSUL_GRPC_CACERT"},
                                  {"key_file", "CONSUL_CLIENT_KEY"},
                                  {"namespace", "CONSUL_NAMESPACE"},
                                  {"ssl", "CONSUL_HTTP_SSL"},
                                  {"token", "CONSUL_HTTP_TOKEN"},
                                  {"verify_ssl", "CONSUL_HTTP_SSL_VERIFY"}}));
    const std::string variable = "CONSUL_HTTP_TOKEN_FILE";
    const auto file = cluster_variable(variable, block.name());
    if (file.empty() || !block.token().empty()) return {};
    DROVER_TRY(const auto token,
               read_file(file, kTokenFileBytesMax).context(cluster_variable_name(variable, block.name())));
    block.set_token(std::string(trim(token)));
    return {};
}

Status apply_environment(agentconfig::Vault& block) {
    // The environment must not add trusted CAs to the configured ones.
    if (block.ca_file().empty() && block.ca_path().empty())
        DROVER_CHECK(
            apply_variables(block, block.name(), {{"ca_file", "VAULT_CACERT"}, {"ca_path", "VAULT_CAPATH"}}));
    return apply_variables(block, block.name(),
                           {{"address", "VAULT_ADDR"},
                            {"cert_file", "VAULT_CLIENT_CERT"},
                            {"key_file", "VAULT_CLIENT_KEY"},
                            {"namespace", "VAULT_NAMESPACE"},
                            {"tls_server_name", "VAULT_TLS_SERVER_NAME"},
                            {"tls_skip_verify", "VAULT_SKIP_VERIFY"},
                            {"token", "VAULT_TOKEN"}});
}

}  // namespace drover::model
