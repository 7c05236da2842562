// SPDX-License-Identifier: Apache-2.0
// Checks the local agent, its ports and certificates, and the servers that it is configured to contact.
#include <netdb.h>
#include <sys/socket.h>

#include <future>
#include <set>
#include <thread>

#include "agent/link/remote_cluster.h"
#include "base/error_reason.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/host_port.h"
#include "base/json.h"
#include "cli/doctor/checks.h"
#include "cli/framework/error_text.h"
#include "daemon/enrollment.h"
#include "daemon/join/plan.h"
#include "http/client.h"
#include "model/clock_skew.h"
#include "proto/cluster/cluster.pb.h"
#include "proto/cluster/operator.pb.h"
#include "tls/expiry.h"

namespace drover::cli::doctor {
namespace {

constexpr int64_t kResponseTimeoutNs = 10 * kSecond;
constexpr size_t kServersMax = 32;
constexpr const char* kRemovedMachineFix =
    "Stop this agent. To readmit the machine instead, run `drover cluster join` with a new token.";

struct Listener {
    std::string key;  // the setting that chooses the port
    std::string host;
    int64_t port = 0;
    bool udp_too = false;
};

std::vector<Listener> listeners(const agentconfig::AgentConfig& config) {
    std::vector<Listener> all;
    for (const auto& host : split(config.addresses().http(), ' '))
        if (!host.empty()) all.push_back({"ports.http", host, config.ports().http()});
    if (config.server().enabled()) {
        all.push_back({"ports.rpc", config.addresses().rpc(), config.ports().rpc()});
        all.push_back({"ports.serf", config.addresses().serf(), config.ports().serf(), true});
    }
    if (const auto api = parse_host_port(config.discovery().consul_api()); api && api->port != 0)
        all.push_back({"discovery.consul_api", api->host, api->port});
    if (const auto dns = parse_host_port(config.discovery().dns()); dns && dns->port != 0)
        all.push_back({"discovery.dns", dns->host, dns->port, true});
    return all;
}

// Binds without listening, so that no connection is accepted. Returns the errno, or 0.
int try_bind(const Listener& listener, int type) {
    addrinfo hints{};
    hints.ai_socktype = type;
    addrinfo* found = nullptr;
    if (::getaddrinfo(listener.host.c_str(), std::to_string(listener.port).c_str(), &hints, &found) != 0)
        return EADDRNOTAVAIL;
    const std::unique_ptr<addrinfo, void (*)(addrinfo*)> address(found, ::freeaddrinfo);
    const UniqueFd fd(::socket(address->ai_family, type | SOCK_CLOEXEC, 0));
    if (!fd) return errno;
    const int on = 1;
    if (type == SOCK_STREAM) ::setsockopt(fd.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    return ::bind(fd.get(), address->ai_addr, address->ai_addrlen) == 0 ? 0 : errno;
}

struct ServerResult {
    std::string text;
    std::string fix;  // empty if the server works
};

// Calls one of the servers at `addresses`.
template <class Response>
Result<Response> ask_servers(const std::vector<std::string>& addresses, std::string_view method,
                             const std::shared_ptr<ports::ClusterTls>& tls, const std::string& region) {
    DROVER_TRY(const auto remote, agent::RemoteCluster::create(addresses, tls, region));
    const auto promise = std::make_shared<std::promise<Result<Response>>>();
    auto future = promise->get_future();
    cluster::StatusRequest request;
    request.set_region(region);
    ports::call<Response>(*remote, method, std::move(request),
                          [promise](Result<Response> response) { promise->set_value(std::move(response)); });
    if (future.wait_for(std::chrono::nanoseconds(kResponseTimeoutNs)) != std::future_status::ready)
        return Error(Code::DeadlineExceeded, "no response within " + format_duration(kResponseTimeoutNs));
    return future.get();
}

bool says_removed(const Error& error) {
    return is_caused_by(error, ErrorReason::MachineRemoved);
}

bool says_peer_expired(const Error& error) {
    const bool refused = says_removed(error) || is_caused_by(error, ErrorReason::PeerRefused);
    return !refused && is_caused_by(error, ErrorReason::CertificateExpired);
}

// Returns how far this host's clock is at least ahead of a server's.
Result<int64_t> measure_skew(const std::string& address, const std::shared_ptr<ports::ClusterTls>& tls,
                             const std::string& region) {
    const int64_t sent = unix_now();
    DROVER_TRY(const auto progress,
               ask_servers<cluster::ProgressResponse>({address}, "Operator.Progress", tls, region));
    const int64_t theirs = progress.report().time();
    if (theirs <= 0) return Error(Code::Unknown, "the server does not report its time");
    return std::max(sent, std::min(theirs, unix_now())) - theirs;
}

using Skews = std::map<std::string, Result<int64_t>>;  // by RPC address

Skews measure_skews(const agentconfig::AgentConfig& config, AgentState agent) {
    const bool server = config.server().enabled();
    const auto known =
        server ? std::vector<std::string>{config.advertise().rpc()} : daemon::join_plan(config).addresses;
    // Tries even a certificate that looks expired, since the clock may be what is wrong.
    const auto tls = ports::ClusterTls::create(config);
    Skews skews;
    if (!tls || known.empty() || (server && agent == AgentState::Stopped)) return skews;
    const auto peers = ask_servers<cluster::PeersResponse>(known, "Cluster.Peers", *tls, config.region());
    if (!peers) {
        skews.emplace(known.front(), peers.error());
        return skews;
    }
    std::map<std::string, std::future<Result<int64_t>>> pending;
    for (const auto& address : peers->addresses())
        if (pending.size() < kServersMax && !(server && address == known.front()))
            pending[address] = std::async(std::launch::async, measure_skew, address, *tls, config.region());
    for (auto& [address, skew] : pending) skews.emplace(address, skew.get());
    return skews;
}

ServerResult probe_rpc(const std::string& address, const std::shared_ptr<ports::ClusterTls>& tls,
                       const std::string& region) {
    const std::string fix =
        "Check the address, that the server runs, that firewalls allow this TCP port, and that both agents "
        "have the same region, CA and tls.rpc setting.";
    const auto leader = ask_servers<cluster::LeaderResponse>({address}, "Cluster.Leader", tls, region);
    if (!leader) return {leader.error().message(), says_removed(leader.error()) ? kRemovedMachineFix : fix};
    if (leader->address().empty())
        return {
            "reachable, but it has no leader",
            "Run `drover doctor` on that server. If no server has a leader, see docs/operating/recovery.md."};
    return {"reachable; the leader is " + leader->address(), ""};
}

// Only connects, because a gossip message could change the membership.
ServerResult probe_gossip(const std::string& address) {
    const auto connected = http::Client({.connect_ns = kResponseTimeoutNs}).dial("http://" + address);
    if (connected) return {"its gossip port accepts TCP connections", ""};
    return {error_for_terminal(connected.error().message(), &connected.error()),
            "Check the address, that the server runs, and that firewalls allow this port for TCP and UDP."};
}

// Reports the cluster's unreachable servers, except the configured ones, which check_servers() covers.
void report_unreachable_peers(const agentconfig::AgentConfig& config, const Skews& skews, Report& report) {
    const auto host_of = [](const std::string& address) {
        const auto parsed = parse_host_port(address);
        return parsed ? parsed->host : address;
    };
    std::set<std::string> covered;
    for (const auto& address : daemon::join_plan(config).addresses) covered.insert(host_of(address));
    if (config.server().enabled()) covered.insert(host_of(config.advertise().rpc()));
    for (const auto& [address, skew] : skews) {
        if (skew || covered.contains(host_of(address)) || says_peer_expired(skew.error()) ||
            says_removed(skew.error()))
            continue;
        if (const Code code = skew.error().code();
            code == Code::Unavailable || code == Code::DeadlineExceeded)
            report.problem(Severity::Warning, "servers", address + ": " + skew.error().message(),
                           "Check that this server runs, and that firewalls allow this TCP port.");
    }
}

// Extracts the messages from a response of /v1/agent/health.
std::string health_messages(const http::Response& response) {
    const auto health = try_parse_json(response.body);
    std::vector<std::string> messages;
    for (const char* role : {"server", "client"})
        if (health.contains(role) && health[role].contains("message") && health[role]["message"].is_string())
            messages.push_back(fmt::format("{}: {}", role, health[role]["message"].get<std::string>()));
    return messages.empty() ? fmt::format("HTTP status {}", response.status) : join(messages, "; ");
}

}  // namespace

AgentState check_agent(const Host& host, Report& report) {
    const auto socket = host.config.data_dir() + "/agent.sock";
    if (::access(socket.c_str(), W_OK) != 0 && errno == EACCES) {
        report.needs_root("agent", "no permission to open " + socket);
        return AgentState::Unknown;
    }
    const auto ask = [&] {
        return http::Client({.unix_socket = socket})
            .call({.url = "http://localhost/v1/agent/health"}, kResponseTimeoutNs);
    };
    auto response = ask();
    // An agent that has just started needs a moment to elect a leader and register its node.
    for (const int64_t deadline = mono_now() + kResponseTimeoutNs;
         response && response->status != 200 && mono_now() < deadline; response = ask())
        std::this_thread::sleep_for(std::chrono::milliseconds(250));
    if (!response && response.error().code() != Code::DeadlineExceeded) {
        const auto text = "not running: nothing listens on " + socket;
        const bool has_state = path_exists(daemon::client_state_dir(host.config)) ||
                               path_exists(join_path(host.config.data_dir(), "server"));
        if (has_state)
            report.problem(Severity::Warning, "agent", text,
                           "Start it (`systemctl start drover`). If it stops again, read its log "
                           "(`journalctl -u drover`).");
        else
            report.note("agent", text);
        return AgentState::Stopped;
    }
    if (response && response->status == 200) {
        report.ok("agent", "running and healthy");
        return AgentState::Healthy;
    }
    report.problem(
        Severity::Error, "agent",
        "running, but unhealthy: " + (response ? health_messages(*response) : response.error().message()),
        "Start with any problems below, then read the agent's log (`journalctl -u drover`).");
    return AgentState::Unhealthy;
}

void check_ports(const Host& host, AgentState agent, Report& report) {
    const bool running = agent == AgentState::Healthy || agent == AgentState::Unhealthy;
    for (const auto& listener : listeners(host.config)) {
        const auto name = fmt::format("{} ({})", join_host_port(listener.host, listener.port), listener.key);
        int error = try_bind(listener, SOCK_STREAM);
        if (error == 0 && listener.udp_too) error = try_bind(listener, SOCK_DGRAM);
        if (error == 0 && running && listener.port != 0)
            report.problem(Severity::Warning, "ports", "the running agent does not listen on " + name,
                           "Restart the agent to apply its configuration.");
        else if (error == 0)
            report.ok("ports", name + " is free");
        else if (error == EADDRINUSE && running)
            report.ok("ports", name + " is in use, as expected while the agent runs");
        else if (error == EADDRINUSE && agent == AgentState::Unknown)
            report.needs_root("ports", name + " is in use, possibly by the agent");
        else if (error == EADDRINUSE)
            report.problem(Severity::Error, "ports", name + " is used by another program",
                           fmt::format("Stop that program (see `ss -tulpn sport = :{}`), or change {}.",
                                       listener.port, listener.key));
        else if (error == EACCES && !host.root)
            report.needs_root("ports", name + " is a privileged port");
        else
            report.problem(
                Severity::Error, "ports", fmt::format("cannot bind {}: {}", name, std::strerror(error)),
                "Use an address of this host (see `ip address`) in bind_addr and the addresses block.");
    }
}

std::shared_ptr<ports::ClusterTls> check_certificates(const Host& host, Report& report) {
    constexpr std::string_view kCheck = "certificates";
    constexpr std::string_view kFix =
        "Check the tls block and this host's clock. Replace an invalid certificate with `drover tls cert "
        "create -force`, or repeat `drover cluster join` if that issued it.";
    const auto loaded = ports::ClusterTls::create(host.config);
    if (!loaded) {
        if (host.lacks_permission(loaded.error()))
            report.needs_root(kCheck, loaded.error().message());
        else
            report.problem(Severity::Error, kCheck, loaded.error().message(), kFix);
        return nullptr;
    }
    const auto identity = (*loaded)->identity();
    if (!identity) {
        report.note(kCheck, "TLS is off; see docs/operating/tls.md");
        return *loaded;
    }
    const int64_t now = unix_now();
    for (const auto& expiry : tls::expiries(*identity->pems())) {
        const bool expired = expiry.expired(now);
        const auto text = fmt::format("{} {:?} {} on {}", expiry.is_ca ? "CA" : "certificate", expiry.name,
                                      expired ? "expired" : "expires", format_rfc3339(expiry.expires));
        if (expiry.needs_warning(now))
            report.problem(expired ? Severity::Error : Severity::Warning, kCheck, text, expiry.fix());
        else
            report.ok(kCheck, text);
        if (expired) return nullptr;
    }
    // Certificates from the cluster CA load even if they are invalid, so that the agent can renew them.
    const auto valid = identity->check(identity->pems()->certificate);
    if (!valid) report.problem(Severity::Error, kCheck, valid.error().message(), kFix);
    return valid ? *loaded : nullptr;
}

void check_servers(const Host& host, AgentState agent, const std::shared_ptr<ports::ClusterTls>& tls,
                   Report& report) {
    const bool server = host.config.server().enabled();
    if (!server && !tls)
        return report.note("servers", "not contacted, since that needs a usable certificate");
    const auto plan = daemon::join_plan(host.config);
    const auto& addresses = plan.addresses;
    if (addresses.empty() && plan.discovers())
        return report.note("servers", "not contacted, since the agent discovers them when it runs");
    if (addresses.empty() && server)
        return report.note("servers",
                           "the configuration names no other server, as is normal on the first one");
    if (addresses.empty())
        return report.problem(Severity::Error, "servers", "no server is configured", "Set client.servers.");
    std::map<std::string, std::shared_future<ServerResult>> results;
    for (const auto& address : std::set<std::string>(addresses.begin(), addresses.end())) {
        if (results.size() == kServersMax) {
            report.note("servers", fmt::format("only {} addresses are checked", kServersMax));
            break;
        }
        results[address] = std::async(std::launch::async, [&, address] {
            return server ? probe_gossip(address) : probe_rpc(address, tls, host.config.region());
        });
    }
    // Some server has to start first, and a healthy client may have learned of other servers.
    bool tolerable = server || !plan.queries.empty() || agent == AgentState::Healthy;
    for (const auto& [address, result] : results) tolerable |= result.get().fix.empty();
    for (const auto& [address, result] : results) {
        const auto& [text, fix] = result.get();
        if (fix.empty())
            report.ok("servers", address + ": " + text);
        else
            report.problem(tolerable ? Severity::Warning : Severity::Error, "servers", address + ": " + text,
                           fix);
    }
}

void check_clock_and_enrollment(const Host& host, AgentState agent, Report& report) {
    const std::string fix =
        "Turn on time synchronization on the machine that is wrong (`timedatectl set-ntp true`).";
    bool compared = false, removed = false;
    std::vector<std::string> differences, expired;
    const auto skews = measure_skews(host.config, agent);
    report_unreachable_peers(host.config, skews, report);
    for (const auto& [address, skew] : skews) {
        compared |= skew.has_value();
        if (skew && model::is_skewed(*skew))
            differences.push_back(fmt::format("{} the server at {}", model::describe_skew(*skew), address));
        if (!skew && says_peer_expired(skew.error())) expired.push_back(address);
        removed |= !skew && says_removed(skew.error());
    }
    if (removed)
        report.problem(Severity::Error, "enrollment", "this machine was removed from the cluster",
                       kRemovedMachineFix);
    if (!differences.empty()) return report.problem(Severity::Warning, "clock", join(differences, "\n"), fix);
    if (compared)
        return report.ok("clock", fmt::format("within {} of the servers' clocks",
                                              format_duration(model::kClockToleranceNs)));
    if (expired.empty()) return report.note("clock", "not compared, since no other server reported its time");
    report.problem(Severity::Error, "clock",
                   fmt::format("it is {} here, and by that time the certificates of {} have expired",
                               format_rfc3339(unix_now() / kSecond * kSecond), join(expired, ", ")),
                   fix + " If the time is right, run `drover doctor` on those servers.");
}

}  // namespace drover::cli::doctor
