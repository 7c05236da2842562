// SPDX-License-Identifier: Apache-2.0
#include "daemon/credential_sources.h"

#include <algorithm>
#include <future>
#include <random>

#include "agent/link/known_servers.h"
#include "agent/link/remote_cluster.h"
#include "base/files.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "daemon/join/plan.h"
#include "server-lite/ca/local_issuer.h"
#include "server-lite/joinable_server.h"
#include "tls/machine_name.h"
#include "tls/renewal.h"

namespace drover::daemon {
namespace {

constexpr int64_t kRenewalTimeoutMinNs = 2 * kSecond, kRenewalTimeoutMaxNs = 10 * kSecond;
constexpr int64_t kRenewalConnectNs = 4 * kSecond;
constexpr size_t kRenewalAddressesMax = 16;
constexpr std::chrono::milliseconds kRenewalCancelPoll(100);

}  // namespace

std::vector<std::string> CredentialSources::addresses() const {
    const auto& config = agent_.config;
    std::vector<std::string> found;
    const auto add = [&](const std::string& address) {
        if (!address.empty() && address != config.advertise().http() &&
            std::ranges::count(found, address) == 0)
            found.push_back(address);
    };
    const auto saved = read_file(join_path(config.data_dir(), kEnrollmentServersFile), kCredentialBytesMax);
    for (const auto& line : split(saved.value_or(""), '\n')) add(std::string(trim(line)));

    // RPC and gossip addresses do not tell the HTTPS port. Try that of a former server, and this agent's own.
    const auto former = parse_host_port(found.empty() ? config.advertise().http() : found.front());
    const auto add_hosts = [&](const std::vector<std::string>& others) {
        for (const auto& other : others) {
            const auto parsed = parse_host_port(other);
            if (parsed && former) add(join_host_port(parsed->host, former->port));
            if (parsed) add(join_host_port(parsed->host, config.ports().http()));
        }
    };
    if (agent_.remote) add_hosts(agent_.remote->servers());
    if (agent_.server) {
        for (const auto& address : agent_.server->cluster_view().live_servers) add(address);
        add_hosts(agent_.server->peer_addresses());
    }
    add_hosts(join_plan(config).addresses);
    const std::lock_guard lock(mutex_);
    add_hosts(discovered_);
    if (found.size() > kRenewalAddressesMax) {  // repeated attempts then reach every address
        std::shuffle(found.begin() + 1, found.end(), std::minstd_rand(std::random_device()()));
        found.resize(kRenewalAddressesMax);
    }
    return found;
}

void CredentialSources::set_discovered(std::vector<std::string> found) {
    const std::lock_guard lock(mutex_);
    discovered_ = std::move(found);
}

Result<IssuedCredentials> CredentialSources::ask(const std::string& address) const {
    AgentEndpoint endpoint;
    endpoint.origin = "https://" + address;
    endpoint.options.tls.identity = agent_.identity;
    endpoint.options.tls.names = {fmt::format("server.{}.nomad", agent_.config.region())};
    endpoint.options.connect_ns = kRenewalConnectNs;
    endpoint.canceller = &canceller_;
    endpoint.timeout_ns = timeout_ns();
    const auto lineage = agent_.server ? "" : agent::load_lineage(client_state_dir(agent_.config));
    return request_credentials(endpoint, agent_.config, "", lineage).context(address);
}

Result<IssuedCredentials> CredentialSources::ask_own_server() const {
    DROVER_TRY(auto prepared, prepare_enrollment(agent_.config));
    // Only this request carries the keys, since a server at a remembered address may have been removed.
    *prepared.request.mutable_gossip_keyring() = agent_.server->gossip_keyring();
    return call_own_server("Machines.Enroll", std::move(prepared));
}

Result<IssuedCredentials> CredentialSources::sign_from_state() const {
    DROVER_TRY(auto prepared, prepare_enrollment(agent_.config));
    return call_own_server("Machines.RenewWithoutLeader", std::move(prepared));
}

Result<IssuedCredentials> CredentialSources::call_own_server(std::string_view method,
                                                             PreparedEnrollment prepared) const {
    const auto promise = std::make_shared<std::promise<Result<cluster::EnrollResponse>>>();
    auto future = promise->get_future();
    const auto cancel = std::make_shared<ports::CancelToken>();
    const int64_t deadline = mono_now() + timeout_ns();
    ports::call<cluster::EnrollResponse>(
        agent_.server->port(), method, std::move(prepared.request),
        [promise](Result<cluster::EnrollResponse> response) { promise->set_value(std::move(response)); },
        cancel);
    while (future.wait_for(kRenewalCancelPoll) != std::future_status::ready) {
        if (!canceller_.cancelled() && mono_now() < deadline) continue;
        cancel->cancel();
        return Error(Code::DeadlineExceeded, "the leader is not responding");
    }
    DROVER_TRY(auto response, future.get());
    return IssuedCredentials{std::move(response), std::move(prepared.key_pem)};
}

Result<IssuedCredentials> CredentialSources::sign_locally() const {
    DROVER_TRY(const auto prepared, prepare_enrollment(agent_.config));
    auto name = tls::machine_name_in(agent_.identity->pems()->certificate);
    if (name.empty()) name = tls::format_machine_name({prepared.request.node_id(), 0});
    DROVER_TRY(const auto own, server::issue_own_certificate(*agent_.server_options, prepared.request.csr(),
                                                             certificate_hosts(agent_.config), name)
                                   .context("sign locally"));
    IssuedCredentials issued{{}, prepared.key_pem};
    issued.response.set_certificate(own.certificate);
    issued.response.set_trust_bundle(own.trust_bundle);
    issued.response.set_stale(true);
    return issued;
}

// An unresponsive server must not use up the rest of a short lifetime.
int64_t CredentialSources::timeout_ns() const {
    const int64_t usable = tls::usable_ns(*agent_.identity);
    return usable > 0 ? std::clamp(usable / 4, kRenewalTimeoutMinNs, kRenewalTimeoutMaxNs)
                      : kRenewalTimeoutMaxNs;
}

}  // namespace drover::daemon
