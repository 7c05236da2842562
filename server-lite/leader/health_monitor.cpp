// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/health_monitor.h"

#include "base/clock.h"
#include "base/log.h"
#include "model/clock_skew.h"
#include "ports/cluster_port.h"
#include "proto/agent/config.pb.h"
#include "rpc/cluster_tls.h"
#include "server-lite/membership/autopilot.h"
#include "server-lite/membership/known_servers.h"
#include "tls/identity.h"

namespace drover::server {
namespace {
constexpr int64_t kProbeIntervalNs = kSecond;
// Outlasts a server's restart. No purge can lower the use of one that stays down, so it must not count for
// ever.
constexpr int64_t kMemoryReportValidNs = kMinute;
constexpr int64_t kMemoryRefusalKeptNs = kMinute;
// The rounds of probes for which a fault must last. It outlasts the reconnect delay after a server's restart.
constexpr int kFaultyRoundsMax = 5;
// The minimum `last_contact_threshold` with etcd. There, a server's last contact is the last renewal of its
// etcd lease, and a lease lasts this long.
constexpr int64_t kEtcdContactNs = 3 * kSecond;
}  // namespace

struct HealthMonitor::Probes {
    std::mutex mutex;
    bool ended = false;
    std::map<std::string, std::shared_ptr<ports::CancelToken>> in_flight;  // probes in flight, by server ID
    std::map<std::string, cluster::ProgressResponse> responses;
    // By server ID: the leader's last index when it sent the probe.
    std::map<std::string, uint64_t> leader_index;
    // The outcome of each server's last completed probe. A slow probe does not prove a broken link.
    struct Outcome {
        bool broken = false;
        std::optional<int64_t> clock = {};  // the server's wall clock minus this server's monotonic clock
    };
    std::map<std::string, Outcome> outcomes;
    struct MemoryReport {
        ServerMemoryUse use;
        int64_t requested_at = 0;  // in monotonic time
    };
    std::map<std::string, MemoryReport> memory;  // each server's latest

    void cancel_probe(const std::string& id) {
        std::shared_ptr<ports::CancelToken> late;
        {
            const std::lock_guard lock(mutex);
            if (const auto found = in_flight.find(id); found != in_flight.end()) {
                late = found->second;
                in_flight.erase(found);
                responses.erase(id);
                if (outcomes.contains(id)) outcomes[id].clock.reset();
            }
        }
        if (late) late->cancel();
    }
};

HealthMonitor::HealthMonitor(Term& term, const Membership& membership)
    : Duty(term), membership_(membership), probes_(std::make_shared<Probes>()) {}

void HealthMonitor::begin(const State& /*state*/) {
    term_.post([this] { probe_all(); });
}

void HealthMonitor::end() {
    std::vector<std::shared_ptr<ports::CancelToken>> in_flight;
    {
        const std::lock_guard lock(probes_->mutex);
        probes_->ended = true;
        for (const auto& [id, cancel] : probes_->in_flight) in_flight.push_back(cancel);
    }
    for (const auto& cancel : in_flight) cancel->cancel();
}

void HealthMonitor::probe_all() {
    check_certificate();
    step_down_if_faulty();
    const auto health = report();
    const auto mono = replica_.runtime.mono_now();
    {
        const std::lock_guard lock(mutex_);
        std::erase_if(healthy_since_, [&](const auto& known) {
            return std::none_of(health.servers().begin(), health.servers().end(), [&](const auto& server) {
                return server.id() == known.first && server.healthy();
            });
        });
        for (const auto& server : health.servers())
            if (server.healthy()) healthy_since_.try_emplace(server.id(), mono, replica_.runtime.unix_now());
    }
    {
        const std::lock_guard lock(probes_->mutex);
        std::erase_if(probes_->memory, [&](const auto& known) {
            return mono - known.second.requested_at > kMemoryReportValidNs;
        });
    }
    for (const auto& server : health.servers())
        if (!server.leader()) probe(server);
    term_.after(kProbeIntervalNs, [this] { probe_all(); });
}

void HealthMonitor::probe(const cluster::ServerHealth& server) {
    const std::string &id = server.id(), &address = server.address();
    probes_->cancel_probe(id);
    if (address.empty()) return;
    const auto cancel = std::make_shared<ports::CancelToken>();
    {
        const std::lock_guard lock(probes_->mutex);
        if (probes_->ended) return;
        probes_->in_flight[id] = cancel;
    }
    auto& channel = channels_[address];
    if (!channel) channel = replica_.connect(address);
    const int64_t sent = replica_.runtime.mono_now();
    const auto index = replica_.log().standing().last_index;
    channel->call(
        ports::cluster_method<cluster::StatusRequest, cluster::ProgressResponse>("Operator.Progress"),
        std::make_shared<cluster::StatusRequest>(),
        [probes = probes_, id, name = server.name().empty() ? id : server.name(), cancel, index,
         sent](Result<std::unique_ptr<google::protobuf::Message>> result) {
            const std::lock_guard lock(probes->mutex);
            const auto found = probes->in_flight.find(id);
            if (found == probes->in_flight.end() || found->second != cancel) return;
            probes->in_flight.erase(found);
            probes->leader_index[id] = index;
            auto& outcome = probes->outcomes[id];
            if (!result) {
                outcome = {.broken = result.error().code() == Code::Unavailable};
                probes->responses.erase(id);
                return;
            }
            const auto& response = probes->responses[id] =
                static_cast<const cluster::ProgressResponse&>(**result);
            outcome = {.broken = response.report().leader_unreachable()};
            if (response.report().time() > 0) outcome.clock = response.report().time() - sent;
            if (const auto& memory = response.report().memory(); memory.limit() > 0)
                probes->memory[id] = {{{memory.used(), memory.limit()}, name}, sent};
        },
        cancel);
}

std::vector<FollowerView> HealthMonitor::followers() const {
    if (replica_.log().peers().size() < 2) return {};
    cluster::OperatorHealth health;
    fill(health);
    const int64_t own_clock = replica_.runtime.unix_now() - replica_.runtime.mono_now();
    std::vector<FollowerView> out;
    const std::lock_guard lock(probes_->mutex);
    for (const auto& server : health.servers()) {
        if (server.leader() || !server.voter()) continue;
        auto& view = out.emplace_back();
        view.id = server.id();
        const auto found = probes_->outcomes.find(server.id());
        if (found == probes_->outcomes.end()) continue;
        const auto& outcome = found->second;
        if (outcome.clock) view.clock_offset_ns = *outcome.clock - own_clock;
        view.broken = outcome.broken && (outcome.clock || server.serf_status() == "alive");
    }
    return out;
}

void HealthMonitor::check_certificate() {
    const auto identity = replica_.options.tls->identity();
    if (identity && !replica_.options.tls->accepts_plaintext())
        certificate_valid_ = identity->check(identity->pems()->certificate).has_value();
}

void HealthMonitor::step_down_if_faulty() {
    const auto fault = find_leader_fault(followers(), certificate_valid_);
    if (fault || !certificate_valid_) {
        const std::lock_guard lock(mutex_);
        last_faulty_ = replica_.runtime.mono_now();
    }
    faulty_rounds_ = fault ? faulty_rounds_ + 1 : 0;
    if (faulty_rounds_ < kFaultyRoundsMax) return;
    faulty_rounds_ = 0;
    log::warn("server", "this server is stepping down as leader", {{"reason", fault->reason}});
    replica_.log().transfer(fault->successor, [](const Result<uint64_t>& led) {
        if (!led) log::warn("server", "cannot transfer leadership", {{"error", led.error().message()}});
    });
}

std::optional<int64_t> HealthMonitor::last_faulty() const {
    const std::lock_guard lock(mutex_);
    return last_faulty_;
}

bool HealthMonitor::clock_in_doubt() const {
    const auto views = followers();
    size_t agreeing = 1;
    for (const auto& view : views)
        agreeing += view.clock_offset_ns && !model::is_skewed(*view.clock_offset_ns);
    if (2 * agreeing > views.size() + 1) return false;
    return replica_.runtime.mono_now() - began_ < kFaultyRoundsMax * kProbeIntervalNs ||
           find_leader_fault(views, certificate_valid_).has_value();
}

void HealthMonitor::fill(cluster::OperatorHealth& out) const {
    const auto standing = replica_.log().standing();
    const auto members = membership_.servers();
    out.set_leader(standing.id);
    // Use the leader's index at probe time. Responses are up to a second old, so against the current index
    // the followers of a busy cluster would always seem to lag.
    auto leader_index = standing.last_index;
    for (const auto& peer : replica_.log().peers()) {
        auto& server = *out.add_servers();
        server.set_id(peer.id);
        server.set_address(peer.address);
        server.set_voter(peer.voter);
        server.set_leader(peer.id == standing.id);
        // With etcd, gossip is optional, so report a server as alive unless gossip says otherwise.
        if (replica_.config.log().engine() == "etcd") server.set_serf_status("alive");
        for (const auto& member : members.members()) {
            if (member_tag(member, "id") != peer.id) continue;
            server.set_name(member.name());
            server.set_serf_status(member.status());
            server.set_version(member_tag(member, "build"));
        }
        if (server.leader()) {
            server.set_address(replica_.rpc_address());
            server.set_last_term(standing.term);
            continue;
        }
        const std::lock_guard lock(probes_->mutex);
        const auto response = probes_->responses.find(peer.id);
        if (response == probes_->responses.end()) continue;
        server.set_last_contact(response->second.last_contact_ns());
        server.set_last_term(response->second.last_term());
        server.set_last_index(response->second.last_index());
        leader_index = std::min(leader_index, probes_->leader_index.at(peer.id));
    }
    for (auto& server : *out.mutable_servers())
        if (server.leader()) server.set_last_index(leader_index);
}

cluster::OperatorHealth HealthMonitor::report() const {
    cluster::OperatorHealth out;
    fill(out);
    auto config = replica_.store.snapshot()->autopilot();
    if (replica_.config.log().engine() == "etcd")
        config.set_last_contact_threshold(std::max(config.last_contact_threshold(), kEtcdContactNs));
    cluster::ServerHealth leader;
    for (const auto& server : out.servers())
        if (server.leader()) leader = server;
    const bool log_works = replica_.log().standing().failure.empty();
    int64_t healthy_voters = 0;
    bool all = true;
    for (auto& server : *out.mutable_servers()) {
        server.set_healthy(is_healthy(config, server, leader) && (log_works || !server.leader()));
        all = all && server.healthy();
        if (server.voter()) out.add_voters(server.id());
        healthy_voters += server.voter() && server.healthy();
        const std::lock_guard lock(mutex_);
        const auto since = healthy_since_.find(server.id());
        if (server.healthy())
            server.set_stable_since(since == healthy_since_.end() ? replica_.runtime.unix_now()
                                                                  : since->second.second);
    }
    out.set_healthy(all);
    out.set_failure_tolerance(failure_tolerance(out.voters_size(), healthy_voters));
    return out;
}

std::map<std::string, uint32_t> HealthMonitor::feature_levels() const {
    std::map<std::string, uint32_t> levels;
    const std::lock_guard lock(probes_->mutex);
    for (const auto& [id, response] : probes_->responses) levels[id] = response.feature_level();
    return levels;
}

std::map<std::string, model::ServerReport> HealthMonitor::server_reports() const {
    std::map<std::string, model::ServerReport> reports;
    const std::lock_guard lock(probes_->mutex);
    for (const auto& [id, response] : probes_->responses) {
        reports[id] = response.report();
        if (const auto clock = probes_->outcomes.at(id).clock)
            reports[id].set_time(*clock + replica_.runtime.mono_now());
    }
    return reports;
}

ServerMemoryUse HealthMonitor::fullest_server() const {
    ServerMemoryUse fullest{replica_.options.memory.use(),
                            replica_.options.config->name() + "." + replica_.region};
    const std::lock_guard lock(probes_->mutex);
    for (const auto& [id, report] : probes_->memory)
        if (report.use.percent() > fullest.percent()) fullest = report.use;
    return fullest;
}

void HealthMonitor::note_memory_refusal(const ServerMemoryUse& use) {
    const std::lock_guard lock(mutex_);
    memory_refusal_ = use;
    memory_refused_at_ = replica_.runtime.mono_now();
}

std::optional<ServerMemoryUse> HealthMonitor::recent_memory_refusal() const {
    const std::lock_guard lock(mutex_);
    if (replica_.runtime.mono_now() - memory_refused_at_ > kMemoryRefusalKeptNs) return std::nullopt;
    return memory_refusal_;
}

bool HealthMonitor::is_stable(const std::string& server_id) const {
    const auto now = replica_.runtime.mono_now();
    const auto wanted = required_stable_time(replica_.store.snapshot()->autopilot(), now - began_);
    if (wanted == 0) return true;
    const std::lock_guard lock(mutex_);
    const auto since = healthy_since_.find(server_id);
    return since != healthy_since_.end() && now - since->second.first >= wanted;
}

}  // namespace drover::server
