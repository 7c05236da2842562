// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_protection.h"

#include <algorithm>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "server-lite/keyring/keystore_cipher.h"
#include "server-lite/runtime/runtime.h"
#include "tls/certificate.h"

namespace drover::daemon {
namespace {

constexpr uint64_t kCertificateFileBytesMax = 4u << 20;

std::string server_state_path(const agentconfig::AgentConfig& config, std::string_view name) {
    const auto& own = config.server().data_dir();
    return fmt::format("{}/server/{}", own.empty() ? config.data_dir() : own, name);
}

// Returns true if the agent has no stored state. The data directory alone does not count, because a package
// or a failed start may have created it.
bool is_first_start(const agentconfig::AgentConfig& config, bool dev) {
    if (dev) return true;
    if (config.server().enabled())
        return !path_exists(server_state_path(config, "raft.db")) &&
               !path_exists(server_state_path(config, "etcd"));
    const auto& own = config.client().state_dir();
    return !path_exists(join_path(own.empty() ? join_path(config.data_dir(), "client") : own, "state.db"));
}

// Checks that the server's certificate is for server.REGION.nomad. Otherwise its peers would reject it, and
// it would form a cluster of its own, whose ACLs anyone could bootstrap.
Status check_server_certificate(const agentconfig::AgentConfig& config) {
    if (!config.tls().rpc() || !config.tls().verify_server_hostname()) return {};
    const auto& path = config.tls().cert_file();
    const auto chain = tls::read_certificates(read_file(path, kCertificateFileBytesMax).value_or(""));
    // Ignore an unreadable certificate here. The agent reports it at startup, and `config validate` may run
    // on a machine that does not have the file.
    if (!chain) return {};
    const auto info = tls::certificate_info(chain->front().get());
    const auto expected = fmt::format("server.{}.nomad", config.region());
    if (info.common_name == expected || std::ranges::count(info.names, expected) > 0) return {};
    return make_error(Code::InvalidArgument,
                      "tls.cert_file {} is for {:?}, but a server needs {}; use a server certificate, or set "
                      "server {{ enabled = false }} on a worker",
                      path, info.common_name, expected);
}

}  // namespace

std::vector<std::string> protection_problems(const agentconfig::AgentConfig& config,
                                             const jobspec::ProtectiveSwitches& switches) {
    auto problems = switches.conflicts();
    for (auto& problem : jobspec::unenforced_settings(config)) problems.push_back(std::move(problem));
    if (!config.server().enabled()) return problems;
    if (const auto keys = server::read_keyring_blocks(config); !keys)
        problems.push_back(keys.error().message());
    if (const auto valid = check_server_certificate(config); !valid)
        problems.push_back(valid.error().message());
    return problems;
}

Status check_protection(const agentconfig::AgentConfig& config, bool dev,
                        const std::vector<std::string>& problems) {
    if (!problems.empty() && is_first_start(config, dev))
        return Error(Code::InvalidArgument, join(problems, "\n"));
    for (const auto& problem : problems)
        log::error("agent", "a protective setting is not enforced", {{"error", problem}});
    return {};
}

Result<std::shared_ptr<server::KeystoreCipher>> open_keystore_cipher(const agentconfig::AgentConfig& config,
                                                                     bool dev) {
    auto cipher = server::KeystoreCipher::create(config, server::system_runtime());
    if (cipher || is_first_start(config, dev) ||
        path_exists(join_path(server_state_path(config, "keystore"), server::kEncryptedMarker)))
        return cipher;
    log::error("server.keyring", "the root keys stay unencrypted; correct the error and restart the server",
               {{"error", cipher.error().message()}});
    return std::shared_ptr<server::KeystoreCipher>();
}

std::string unused_servers_warning(const agentconfig::AgentConfig& config) {
    const auto& client = config.client();
    const auto addresses = client.servers_size() + client.server_join().start_join_size() +
                           client.server_join().retry_join_size();
    if (!config.server().enabled() || !client.enabled() || addresses == 0) return "";
    return "client.servers and client.server_join are not used, because the client registers with this "
           "agent's own "
           "server; set server { enabled = false } on a worker";
}

}  // namespace drover::daemon
