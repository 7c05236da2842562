// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/health_monitor.h"

#include "base/clock.h"
#include "proto/agent/config.pb.h"
#include "rpc/server_channel.h"
#include "server-lite/leader/term.h"
#include "server-lite/membership/autopilot.h"
#include "server-lite/membership/members.h"

namespace drover::server {
namespace {
constexpr int64_t kAskEveryNs = kSecond;
// With etcd, the last contact is the last renewal of the server's lease, which lasts this long.
constexpr int64_t kEtcdContactNs = 3 * kSecond;
}  // namespace

struct HealthMonitor::Asked {
    std::mutex mutex;
    bool over = false;
    std::map<std::string, std::shared_ptr<ports::CancelToken>> open;  // probes in flight, by server ID
    std::map<std::string, cluster::ProgressResponse> answers;
    // by server ID: the leader's last index when it sent the probe
    std::map<std::string, uint64_t> leader_index;

    void forget(const std::string& id) {
        std::shared_ptr<ports::CancelToken> late;
        {
            const std::lock_guard lock(mutex);
            if (const auto found = open.find(id); found != open.end()) {
                late = found->second;
                open.erase(found);
                answers.erase(id);
            }
        }
        if (late) late->cancel();
    }
};

HealthMonitor::HealthMonitor(Term& term) : Duty(term), asked_(std::make_shared<Asked>()) {}
HealthMonitor::~HealthMonitor() = default;

void HealthMonitor::begin(const State& /*state*/) {
    began_ = term_.core.runtime.mono_now();
    term_.post([this] { look(); });
}

void HealthMonitor::end() {
    std::vector<std::shared_ptr<ports::CancelToken>> open;
    {
        const std::lock_guard lock(asked_->mutex);
        asked_->over = true;
        for (const auto& [id, cancel] : asked_->open) open.push_back(cancel);
    }
    for (const auto& cancel : open) cancel->cancel();
}

void HealthMonitor::look() {
    const auto health = now();
    const auto mono = term_.core.runtime.mono_now();
    {
        const std::lock_guard lock(mutex_);
        std::erase_if(healthy_since_, [&](const auto& known) {
            return std::none_of(health.servers().begin(), health.servers().end(), [&](const auto& server) {
                return server.id() == known.first && server.healthy();
            });
        });
        for (const auto& server : health.servers())
            if (server.healthy())
                healthy_since_.try_emplace(server.id(), mono, term_.core.runtime.unix_now());
    }
    for (const auto& server : health.servers())
        if (!server.leader()) ask(server.id(), server.address());
    term_.after(kAskEveryNs, [this] { look(); });
}

void HealthMonitor::ask(const std::string& id, const std::string& address) {
    asked_->forget(id);
    if (address.empty()) return;
    const auto cancel = std::make_shared<ports::CancelToken>();
    {
        const std::lock_guard lock(asked_->mutex);
        if (asked_->over) return;
        asked_->open[id] = cancel;
    }
    auto& channel = channels_[address];
    if (!channel)
        channel = std::make_shared<ports::ServerChannel>(address, term_.core.tls, term_.core.region);
    const auto index = term_.core.log->standing().last_index;
    channel->call(
        ports::cluster_method<cluster::StatusRequest, cluster::ProgressResponse>("Operator.Progress"),
        std::make_shared<cluster::StatusRequest>(), 1,
        [asked = asked_, id, cancel, index](Result<std::unique_ptr<google::protobuf::Message>> result) {
            const std::lock_guard lock(asked->mutex);
            const auto found = asked->open.find(id);
            if (found == asked->open.end() || found->second != cancel) return;
            asked->open.erase(found);
            asked->leader_index[id] = index;
            if (result)
                asked->answers[id] = static_cast<const cluster::ProgressResponse&>(**result);
            else
                asked->answers.erase(id);
        },
        cancel);
}

void HealthMonitor::fill(cluster::OperatorHealth& out) const {
    const auto& core = term_.core;
    const auto standing = core.log->standing();
    const auto members = server_members(core);
    out.set_leader(standing.id);
    // Use the leader's index at probe time. Responses are up to a second old, so against the current index
    // the followers of a busy cluster would always seem to lag.
    auto leader_index = standing.last_index;
    for (const auto& peer : core.log->peers()) {
        auto& server = *out.add_servers();
        server.set_id(peer.id);
        server.set_address(peer.address);
        server.set_voter(peer.voter);
        server.set_leader(peer.id == standing.id);
        // gossip is optional with etcd
        if (core.config.log().engine() == "etcd") server.set_serf_status("alive");
        for (const auto& member : members.members()) {
            const auto id = member.tags().find("id");
            if (id == member.tags().end() || id->second != peer.id) continue;
            server.set_name(member.name());
            server.set_serf_status(member.status());
            const auto build = member.tags().find("build");
            if (build != member.tags().end()) server.set_version(build->second);
        }
        if (server.leader()) {
            server.set_address(core.rpc_address());
            server.set_last_term(standing.term);
            continue;
        }
        const std::lock_guard lock(asked_->mutex);
        const auto answer = asked_->answers.find(peer.id);
        if (answer == asked_->answers.end()) continue;
        server.set_last_contact(answer->second.last_contact_ns());
        server.set_last_term(answer->second.last_term());
        server.set_last_index(answer->second.last_index());
        leader_index = std::min(leader_index, asked_->leader_index.at(peer.id));
    }
    for (auto& server : *out.mutable_servers())
        if (server.leader()) server.set_last_index(leader_index);
}

cluster::OperatorHealth HealthMonitor::now() const {
    cluster::OperatorHealth out;
    fill(out);
    auto config = term_.core.store.snapshot()->autopilot();
    if (term_.core.config.log().engine() == "etcd")
        config.set_last_contact_threshold(std::max(config.last_contact_threshold(), kEtcdContactNs));
    cluster::ServerHealth leader;
    for (const auto& server : out.servers())
        if (server.leader()) leader = server;
    const bool log_works = term_.core.log->standing().failure.empty();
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
            server.set_stable_since(since == healthy_since_.end() ? term_.core.runtime.unix_now()
                                                                  : since->second.second);
    }
    out.set_healthy(all);
    out.set_failure_tolerance(failure_tolerance(out.voters_size(), healthy_voters));
    return out;
}

std::map<std::string, uint32_t> HealthMonitor::feature_levels() const {
    std::map<std::string, uint32_t> levels;
    const std::lock_guard lock(asked_->mutex);
    for (const auto& [id, answer] : asked_->answers) levels[id] = answer.feature_level();
    return levels;
}

bool HealthMonitor::may_vote(const std::string& server_id) const {
    const auto now = term_.core.runtime.mono_now();
    const auto wanted = must_be_stable(term_.core.store.snapshot()->autopilot(), now - began_);
    if (wanted == 0) return true;
    const std::lock_guard lock(mutex_);
    const auto since = healthy_since_.find(server_id);
    return since != healthy_since_.end() && now - since->second.first >= wanted;
}

}  // namespace drover::server
