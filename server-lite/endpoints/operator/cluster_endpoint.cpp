// SPDX-License-Identifier: Apache-2.0
// The Cluster service: who leads, settings, figures, garbage collection. And which regions there are.
#include "base/clock.h"
#include "base/host_port.h"
#include "base/version.h"
#include "crypto/digest.h"
#include "model/resources.h"
#include "model/status.h"
#include "ports/metrics.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/regions.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/health/problem_metrics.h"
#include "server-lite/endpoints/operator/namespace_admission.h"
#include "server-lite/leader/leader.h"
#include "server-lite/membership/known_servers.h"
#include "server-lite/membership/members.h"
#include "server-lite/telemetry/job_metrics.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {
namespace {

std::string own_address(Replica& replica) {
    return replica.rpc_address().empty() ? "127.0.0.1:4647" : replica.rpc_address();
}

std::string leader_of(Replica& replica, const DutyRef<Leader>& current_leader) {
    auto address = replica.leader_address();
    return address.empty() && current_leader() ? own_address(replica) : address;
}

// On the leader; nothing waits elsewhere.
struct Queues {
    EvalBroker::Stats broker;
    size_t blocked = 0, escaped = 0, for_quota = 0, plans = 0, heartbeats = 0;
};
Queues queues(const DutyRef<Leader>& current_leader) {
    const auto term = current_leader();
    if (!term) return {};
    const auto& [blocked, batch] = std::tie(term->evaluations.blocked, term->evaluations.batch);
    return {term->evaluations.broker.stats(),
            blocked.size() + batch.size(),
            blocked.escaped() + batch.count([](const auto& eval) { return eval.escaped_computed_class(); }),
            blocked.for_quota() +
                batch.count([](const auto& eval) { return !eval.quota_limit_reached().empty(); }),
            term->plans.depth(),
            term->heartbeats.active()};
}

cluster::StatsResponse stats(Replica& replica, const Membership& membership,
                             const DutyRef<Leader>& current_leader) {
    const auto state = replica.store.snapshot();
    cluster::StatsResponse out;
    auto set = [&](const std::string& section, const std::string& key, auto value) {
        (*(*out.mutable_sections())[section].mutable_values())[key] = fmt::format("{}", value);
    };
    set("nomad", "server", true);
    set("nomad", "leader", current_leader() != nullptr);
    set("nomad", "leader_addr", leader_of(replica, current_leader));
    set("nomad", "bootstrap", replica.config.bootstrap_expect() == 1);
    set("nomad", "known_regions", membership.regions().size());
    set("raft", "state", current_leader() ? "Leader" : "Follower");
    const auto standing = replica.log().standing();
    set("raft", "term", standing.term);
    set("raft", "last_log_index", standing.last_index);
    set("raft", "commit_index", standing.commit_index);
    set("raft", "applied_index", standing.applied_index);
    set("raft", "last_snapshot_index", standing.snapshot_index);
    int64_t voters = 0;
    std::string members;
    for (const auto& peer : replica.log().peers()) {
        voters += peer.voter;
        members += fmt::format("{}{{Suffrage:{} ID:{} Address:{}}}", members.empty() ? "" : " ",
                               peer.voter ? "Voter" : "Nonvoter", peer.id, peer.address);
    }
    set("raft", "num_peers", std::max<int64_t>(voters - 1, 0));
    set("raft", "latest_configuration", "[" + members + "]");
    const auto queued = queues(current_leader);
    const auto& broker = queued.broker;
    set("broker", "ready", broker.ready);
    set("broker", "unacked", broker.unacked);
    set("broker", "pending", broker.pending);
    set("broker", "waiting", broker.waiting);
    set("broker", "blocked", queued.blocked);
    set("broker", "escaped", queued.escaped);
    set("broker", "plan_queue", queued.plans);
    set("heartbeat", "active", queued.heartbeats);
    set("state", "jobs", state->jobs.size());
    set("state", "evals", state->evals.size());
    set("state", "allocs", state->allocs.size());
    set("state", "nodes", state->nodes.size());
    set("state", "deployments", state->deployments.size());
    set("state", "watchers", replica.store.watchers());
    return out;
}

using Labels = std::map<std::string, std::string>;

void gauge(cluster::MetricsResponse& out, std::string_view name, const Labels& labels, int64_t value) {
    ports::add_gauge(out, name, labels, value);
}

void node_metrics(const State& state, const std::string& id, cluster::MetricsResponse& out) {
    const auto node = state.node(id);
    if (!node) return;
    const Labels labels = {{"node_id", id},
                           {"datacenter", node->datacenter()},
                           {"node_class", node->node_class()},
                           {"node_pool", node->node_pool()},
                           {"node_status", node->status()},
                           {"node_scheduling_eligibility", node->scheduling_eligibility()}};
    const auto all = model::available(*node);
    const auto& used = state.usage_of(id).used;
    gauge(out, "client.allocated.cpu", labels, used.cpu);
    gauge(out, "client.allocated.memory", labels, used.memory_mb);
    gauge(out, "client.allocated.max_memory", labels, used.memory_max_mb);
    gauge(out, "client.allocated.disk", labels, used.disk_mb);
    gauge(out, "client.unallocated.cpu", labels, all.cpu - used.cpu);
    gauge(out, "client.unallocated.memory", labels, all.memory_mb - used.memory_mb);
    gauge(out, "client.unallocated.disk", labels, all.disk_mb - used.disk_mb);
    int64_t pending = 0, running = 0, terminal = 0;
    std::map<std::string, int64_t> tasks;  // by state
    for (const auto& record : state.node_allocs(id)) {
        if (!record->brief.over) {
            for (const auto& [name, task] : record->alloc->task_states()) ++tasks[task.state()];
        } else if (record->job) {  // its task states are not parsed
            if (const auto* group = model::find_group(*record->job, record->alloc->task_group()))
                tasks["dead"] += group->tasks_size();
        }
        const auto& status = record->alloc->client_status();
        if (status == model::kAllocClientPending)
            ++pending;
        else if (status == model::kAllocClientRunning)
            ++running;
        else if (status != model::kAllocClientUnknown)
            ++terminal;
    }
    gauge(out, "client.allocations.pending", labels, pending);
    gauge(out, "client.allocations.running", labels, running);
    gauge(out, "client.allocations.terminal", labels, terminal);
    for (const std::string task_state : {"dead", "pending", "running"})
        gauge(out, "client.tasks." + task_state, labels, tasks[task_state]);
}

void consensus_metrics(Replica& replica, ServerMetrics& metrics, const DutyRef<Leader>& current_leader,
                       cluster::MetricsResponse& out) {
    const auto standing = replica.log().standing();
    const auto term = current_leader();
    ports::add_gauge(out, "raft.leading", {}, term != nullptr);
    ports::add_gauge(out, "raft.term", {}, standing.term);
    ports::add_gauge(out, "raft.peers", {}, replica.log().peers().size());
    ports::add_gauge(out, "raft.lastIndex", {}, standing.last_index);
    ports::add_gauge(out, "raft.commitIndex", {}, standing.commit_index);
    ports::add_gauge(out, "raft.appliedIndex", {}, standing.applied_index);
    ports::add_gauge(out, "state.snapshotIndex", {}, standing.snapshot_index);
    const auto memory = replica.options.memory.use();
    ports::add_gauge(out, "nomad.memory.used_bytes", {}, memory.used);
    ports::add_gauge(out, "nomad.memory.limit_bytes", {}, memory.limit);
    if (!term) return;
    const auto refusal = term->health.recent_memory_refusal();
    ports::add_gauge(out, "nomad.memory.highest_percent", {},
                     std::max(term->health.fullest_server().percent(), refusal ? refusal->percent() : 0));
    const auto health = term->health.report();
    ports::add_gauge(out, "nomad.autopilot.healthy", {}, health.healthy());
    ports::add_gauge(out, "nomad.autopilot.failure_tolerance", {}, health.failure_tolerance());
    for (const auto& other : health.servers())
        if (!other.leader() && other.last_contact() >= 0)
            metrics.observe(ServerMetrics::Timer::LastContact, other.last_contact());
}

void node_status_metrics(const State& state, cluster::MetricsResponse& out) {
    std::map<std::string, int64_t> by_status = {
        {"initializing", 0}, {"ready", 0}, {"down", 0}, {"disconnected", 0}};
    state.nodes.each([&](std::string_view, const NodePtr& node) { ++by_status[node->status()]; });
    for (const auto& [status, count] : by_status) gauge(out, "nomad.nodes", {{"status", status}}, count);
}

void name_readable_namespaces(const State& state, const acl::Permissions& rights,
                              cluster::MetricsResponse& out) {
    static const auto kRead = acl::RequiredCapability::parse("read-job").value();
    state.namespaces.each([&](std::string_view, const RowPtr<Namespaces>& one) {
        if (rights.may(kRead, one->name()))
            ports::add_counter(out, ports::kReadableNamespace, {{"namespace", one->name()}}, 1);
    });
}

cluster::MetricsResponse collect_metrics(Replica& replica, TokenResolver& resolver, ServerMetrics& metrics,
                                         const DutyRef<Leader>& current_leader,
                                         const ProblemMetrics& problem_metrics,
                                         const cluster::MetricsRequest& r) {
    const auto state = replica.store.snapshot();
    cluster::MetricsResponse out;
    static const auto kReadNodes = acl::RequiredCapability::parse("node:read").value();
    // Everybody is answered; whoever has a secret that is none, as those who have none.
    auto caller = resolver.resolve(*state, r.auth_token());
    if (!caller) caller = resolver.resolve(*state, "");
    static const acl::Permissions kEverything(true);
    const auto& exporter = replica.options.metrics_token;
    // Compares digests, so that the time taken reveals nothing about the token.
    const bool is_exporter = !exporter.empty() && crypto::sha256(exporter) == crypto::sha256(r.auth_token());
    const auto& rights = is_exporter ? kEverything : (*caller)->rights;
    const bool is_own_node = (*caller)->node && (*caller)->node->id() == r.node_id();
    if (is_own_node || rights.may(kReadNodes)) node_metrics(*state, r.node_id(), out);
    if (!r.node_id().empty()) name_readable_namespaces(*state, rights, out);
    if (!r.server()) return out;
    if (rights.may(kReadNodes)) node_status_metrics(*state, out);
    consensus_metrics(replica, metrics, current_leader, out);
    metrics.write(out);
    if (is_exporter) metrics.write_job_timers(out);
    write_job_metrics(*state, rights, replica.options.config->telemetry(), out);
    problem_metrics(rights, out);
    auto set = [&](const char* name, size_t value) { gauge(out, name, {}, static_cast<int64_t>(value)); };
    const auto queued = queues(current_leader);
    const auto& broker = queued.broker;
    set("nomad.broker.total_ready", broker.ready);
    set("nomad.broker.total_unacked", broker.unacked);
    set("nomad.broker.total_pending", broker.pending);
    set("nomad.broker.total_waiting", broker.waiting);
    set("nomad.broker.total_cancelable", broker.cancelable);
    set("nomad.blocked_evals.total_blocked", queued.blocked);
    set("nomad.blocked_evals.total_escaped", queued.escaped);
    set("nomad.blocked_evals.total_quota_limit", queued.for_quota);
    set("nomad.plan.queue_depth", queued.plans);
    set("nomad.heartbeat.active", queued.heartbeats);
    return out;
}

Result<cluster::FindServerResponse> find_server(const Replica& replica, const Membership& membership,
                                                std::string wanted) {
    if (wanted == "leader") {
        const auto leader = replica.log().standing().leader;
        if (!leader) return no_leader_error();
        wanted = leader->id;
    }
    const auto members = membership.members();
    for (const auto& member : members.members()) {
        if (member_tag(member, "region") != replica.region) continue;
        if (member.name() != wanted && member.name() != wanted + "." + replica.region &&
            member_tag(member, "id") != wanted)
            continue;
        cluster::FindServerResponse response;
        response.set_name(member.name());
        response.set_http_address(member_tag(member, "http_addr"));
        response.set_http_tls(!member_tag(member, "http_tls").empty());
        return response;
    }
    return make_error(
        Code::NotFound,
        "unknown server {:?} in region {:?}: expected \"leader\" or a name from `server members`", wanted,
        replica.region);
}

void set_config(Replica& replica, const DutyRef<Leader>& current_leader,
                const cluster::SetSchedulerConfigRequest& r,
                Reply<cluster::SetSchedulerConfigResponse> done) {
    const auto& algorithm = r.config().scheduler_algorithm();
    if (!algorithm.empty() && algorithm != "binpack" && algorithm != "spread")
        return done(make_error(Code::InvalidArgument, "invalid scheduler algorithm: {}", algorithm));
    if (const auto& order = r.config().batch_queue_order();
        !order.empty() && order != "fair-share" && order != "fifo")
        return done(make_error(Code::InvalidArgument,
                               "the batch queue order is {:?}, expected fair-share or fifo", order));
    if (auto known = check_isolation_name(r.config().default_isolation()); !known)
        return done(std::move(known).error());
    auto command = command_for(r.write());
    auto& set = *command.mutable_scheduler_config();
    *set.mutable_config() = r.config();
    if (r.config().default_isolation().empty())
        set.mutable_config()->set_default_isolation(replica.store.snapshot()->config().default_isolation());
    if (algorithm.empty()) set.mutable_config()->set_scheduler_algorithm("binpack");
    set.set_check(r.has_cas_index());
    set.set_cas_index(r.cas_index());
    replica.propose(std::move(command),
                    [&replica, current_leader, done = std::move(done)](Result<uint64_t> index) {
                        cluster::SetSchedulerConfigResponse response;
                        if (!index && index.error().code() != Code::Aborted)
                            return done(std::move(index).error());
                        response.set_updated(index.has_value());
                        response.mutable_meta()->set_index(index ? *index : replica.store.snapshot()->index);
                        if (!index) return done(std::move(response));
                        // Whoever has paused the broker counts on it from the answer on.
                        if (const auto term = current_leader())
                            term->evaluations.config_changed([done, response] { done(response); });
                        else
                            done(std::move(response));
                    });
}

}  // namespace

void register_cluster_endpoints(Endpoints& e, const Membership& membership, ServerMetrics& metrics,
                                const DutyRef<Leader>& current_leader,
                                const ProblemMetrics& problem_metrics) {
    using namespace cluster;
    using Keys = Endpoints::Keys;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    e.handle<StatusRequest, LeaderResponse>({"Cluster.Leader", RunOn::Caller},
                                            [&replica, current_leader](auto, auto done) {
                                                LeaderResponse response;
                                                response.set_address(leader_of(replica, current_leader));
                                                done(std::move(response));
                                            });
    e.handle<StatusRequest, PeersResponse>({"Cluster.Peers", RunOn::Caller},
                                           [&replica, current_leader](auto, auto done) {
                                               PeersResponse response;
                                               for (auto& address : replica.server_addresses())
                                                   response.add_addresses(std::move(address));
                                               for (const auto& peer : replica.log().peers())
                                                   response.add_ids(peer.id);
                                               if (response.addresses().empty() && current_leader())
                                                   response.add_addresses(own_address(replica));
                                               done(std::move(response));
                                           });
    e.handle<StatusRequest, model::ServerMembers>(
        "Cluster.Members", [&membership](auto, auto done) { done(membership.members()); });
    e.handle<FindServerRequest, FindServerResponse>(
        "Cluster.FindServer", [&replica, &membership](auto r, auto done) {
            done(find_server(replica, membership, r->server_id()));
        });
    e.handle<StatusRequest, RegionListResponse>("Regions.List", [&membership](auto, auto done) {
        RegionListResponse response;
        for (auto& region : membership.regions()) response.add_names(std::move(region));
        done(std::move(response));
    });
    e.read<ListRequest, SchedulerConfigResponse>(
        {"Cluster.SchedulerConfig", RunOn::CallerIfSmall},
        [](const auto&) { return Keys{watch::table(TableId::Config)}; },
        [](const auto&, const State& s, auto& out) -> Result<uint64_t> {
            *out.mutable_scheduler_config() = s.config();
            return s.config().modify_index();
        });
    e.write<SetSchedulerConfigRequest, SetSchedulerConfigResponse>(
        "Cluster.SetSchedulerConfig", bind_handler(set_config, replica, current_leader),
        [](const SetSchedulerConfigRequest&, const State&, uint64_t index) {
            SetSchedulerConfigResponse response;
            response.set_updated(true);
            response.mutable_meta()->set_index(index);
            return response;
        });
    e.handle<StatusRequest, StatsResponse>("Cluster.Stats",
                                           [&replica, &membership, current_leader](auto, auto done) {
                                               done(stats(replica, membership, current_leader));
                                           });
    e.handle<MetricsRequest, MetricsResponse>(
        {"Cluster.Metrics", RunOn::ReadPool},
        [&replica, &resolver, &metrics, current_leader, problem_metrics](auto r, auto done) {
            done(collect_metrics(replica, resolver, metrics, current_leader, problem_metrics, *r));
        });
    e.write<StatusRequest, WriteMeta>("Cluster.GarbageCollect", [current_leader](auto, auto done) {
        const auto term = current_leader();
        if (!term) return done(no_leader_error());
        term->janitor.collect_all(reply_with_index(std::move(done)));
    });
}

}  // namespace drover::server
