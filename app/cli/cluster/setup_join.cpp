// SPDX-License-Identifier: Apache-2.0
// Joins a machine to a cluster.
#include <algorithm>

#include "agent/common/failpoint.h"
#include "agent/link/known_servers.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "cli/cluster/setup_machine.h"
#include "cli/cluster/setup_remote.h"
#include "model/lineage.h"
#include "server-lite/state/log_identity.h"
#include "tls/join_token.h"

namespace drover::cli {
namespace {

Status enroll_new_machine(MachineSetup& machine, const std::string& origin, const tls::JoinToken& token) {
    DROVER_CHECK(machine.check_vacant());
    DROVER_TRY(const auto server, connect_pinned(origin, token.ca_fingerprint));
    DROVER_CHECK(machine.plan(server.ca.region(), local_address_towards(server.endpoint)));
    DROVER_CHECK(machine.create_identity());
    const auto issued = retry_while_unavailable([&] {
        auto result =
            daemon::request_credentials(server.endpoint, machine.config(), tls::format_join_token(token));
        // Without a definite refusal the servers may have used up the token for this identity.
        if (result || is_transient(result.error())) machine.keep();
        return result;
    });
    if (!issued) return issued.error();
    if (issued->response.role() != token.role)
        return make_error(Code::InvalidArgument, "the token was issued for a {}: copy it again",
                          issued->response.role());
    return machine.commit(*issued);
}

bool has_registered_with(const agentconfig::AgentConfig& config, const std::string& cluster_id) {
    const auto state = Directory::open(daemon::client_state_dir(config) + "/");
    return state && !cluster_id.empty() &&
           trim(state->read("cluster-id", daemon::kCredentialBytesMax).value_or("")) == cluster_id;
}

Status check_same_log(MachineSetup& machine, const std::string& log_id) {
    const std::string own = machine.data().read(server::kLogIdFile, daemon::kCredentialBytesMax).value_or("");
    if (!machine.config().server().enabled() || trim(own).empty() || log_id.empty() || trim(own) == log_id)
        return {};
    return make_error(Code::FailedPrecondition,
                      "this server has another Raft log than that cluster, probably from before a restore. "
                      "Stop its agent, move {}/server aside, and repeat this command",
                      machine.config().data_dir());
}

// Makes a client leave any servers from before a restore, even if they still answer.
Status follow_servers(const agentconfig::AgentConfig& config, const cluster::ClusterCAResponse& ca,
                      const cluster::EnrollResponse& response) {
    std::vector<std::string> addresses;
    for (const auto& peer : response.servers()) addresses.push_back(peer.rpc());
    if (ca.log_id().empty() || addresses.empty()) return {};
    const std::string dir = daemon::client_state_dir(config);
    DROVER_CHECK(agent::save_servers(dir, addresses));
    return write_file_durable(join_path(dir, model::kLineageFile),
                              model::format_lineage(ca.cluster_id(), ca.log_id(), unix_now()) + "\n", 0600);
}

// Renews the certificate, the trust bundle and the list of servers, which the agent reads when it is
// reloaded. Uses the token only if the machine is not enrolled.
Status refresh_machine(MachineSetup& machine, PinnedServer server, const std::string& token,
                       const std::function<void(std::string_view)>& notify) {
    const auto& config = machine.config();
    DROVER_TRY(const auto trusted,
               machine.data().read(daemon::kTrustBundleFile, daemon::kCredentialBytesMax));
    const auto is_trusted = [&](const auto& ca) {
        return trusted.find(ca.certificate()) != std::string::npos;
    };
    const bool knows_ca =
        std::any_of(server.ca.authorities().begin(), server.ca.authorities().end(), is_trusted);
    // A restore can bring back a CA that a client has retired. The token then vouches for it, as at the first
    // join.
    const bool restored = !config.server().enabled() && has_registered_with(config, server.ca.cluster_id());
    if (server.ca.region() != config.region() || (!knows_ca && !restored))
        return make_error(Code::FailedPrecondition,
                          "this machine belongs to another cluster. If the servers were rebuilt, restore "
                          "their backup first. To move the machine, stop the agent and remove {} and {}",
                          machine.cluster_file(), config.data_dir());
    DROVER_CHECK(check_same_log(machine, server.ca.log_id()));
    if (knows_ca) server.endpoint.options.tls.ca_pem = trusted;  // listing a CA does not prove having its key
    DROVER_CHECK(machine.create_identity());
    DROVER_CHECK(machine.transfer_ownership());
    auto issued = daemon::request_credentials(server.endpoint, config);
    if (!issued && issued.error().code() == Code::PermissionDenied)
        issued = daemon::request_credentials(server.endpoint, config, token);
    if (!issued) return issued.error();
    if (const auto& pool = issued->response.node_pool();
        config.client().enabled() && pool != config.client().node_pool())
        return make_error(Code::FailedPrecondition,
                          "this machine is enrolled in the node pool {:?}: set client.node_pool in {}, and "
                          "restart the agent",
                          pool, machine.cluster_file());
    DROVER_CHECK(daemon::store_credentials(config.data_dir(), *issued));
    if (restored) DROVER_CHECK(follow_servers(config, server.ca, issued->response));
    if (!knows_ca)
        notify(
            "Replaced this machine's trusted CAs with those of the token's cluster, which has the same ID.");
    notify("Renewed the certificate and the server addresses. Waiting for the agent to connect.");
    return {};
}

}  // namespace

Status join_cluster(MachineSetup& machine, const std::string& origin, const std::string& token,
                    const std::function<void(std::string_view)>& notify) {
    const auto warn = [&](const std::string& problem) {
        notify("Keeping this machine's existing enrollment: " + problem);
    };
    DROVER_TRY(const auto parsed, tls::parse_join_token(token));
    // An enrolled machine starts its agent even if this server is down or has no leader.
    if (!machine.is_committed()) {
        DROVER_CHECK(enroll_new_machine(machine, origin, parsed));
    } else if (auto server = connect_pinned(origin, parsed.ca_fingerprint); !server) {
        if (server.error().code() == Code::Unauthenticated) return server.error();
        warn(server.error().message());
    } else if (auto refreshed = refresh_machine(machine, std::move(*server), token, notify); !refreshed) {
        if (!is_transient(refreshed.error())) return refreshed;
        warn(refreshed.error().message());
    }
    DROVER_CHECK(machine.service().start());
    agent::failpoint("setup_started");
    return machine.service().wait_until_healthy();
}

}  // namespace drover::cli
