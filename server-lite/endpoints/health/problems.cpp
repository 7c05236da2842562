// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/health/problems.h"

#include "base/clock.h"
#include "base/strings.h"
#include "model/clock_skew.h"
#include "model/isolation.h"
#include "model/node_conditions.h"
#include "model/status.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/diagnosis/job_blockers.h"
#include "server-lite/diagnosis/job_diagnosis.h"
#include "server-lite/diagnosis/job_health.h"
#include "server-lite/endpoints/health/isolation_problems.h"
#include "server-lite/endpoints/health/plugin_problems.h"
#include "server-lite/endpoints/health/utilization.h"
#include "server-lite/keyring/key_exchange.h"
#include "server-lite/runs/alloc_failure.h"
#include "server-lite/scheduler/drain_plan.h"
#include "server-lite/scheduler/place/avoided_nodes.h"
#include "server-lite/serving/drains.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/removals.h"
#include "server-lite/state/restore.h"
#include "tls/expiry.h"

namespace drover::server {
namespace {

constexpr int kProblemsPerKindMax = 100;
constexpr const char* kSeverityCritical = "critical";
constexpr const char* kSeverityWarning = "warning";
constexpr const char* kSeverityInfo = "info";
constexpr std::string_view kCheckNodeAdvice = "To check its agent and network, run on it: drover doctor";

// Adds problems of one job, node or server to a list.
class ProblemSubject {
 public:
    ProblemSubject(ProblemVector& out, const std::string& name) : out_(out), name_(name) {}
    ProblemSubject(ProblemVector& out, const model::Job& job) : out_(out), name_(job.id()), job_(&job) {}
    ProblemSubject(ProblemVector& out, const model::Node& node)
        : out_(out), name_(node.name()), node_(&node) {}

    void add(const char* kind, const char* severity, std::string_view description, int64_t time = 0) const {
        auto& problem = out_.emplace_back();
        problem.set_kind(kind);
        problem.set_severity(severity);
        problem.set_subject(name_);
        problem.set_description(summary_line(description));
        problem.set_time(time);
        if (node_) problem.set_node_id(node_->id());
        if (!job_) return;
        problem.set_namespace_(job_->namespace_());
        problem.set_job_id(job_->id());
    }
    void add(const JobBlocker& blocker) const {
        const char* severity = blocker.severity == JobBlocker::Critical  ? kSeverityCritical
                               : blocker.severity == JobBlocker::Warning ? kSeverityWarning
                                                                         : kSeverityInfo;
        add(blocker.kind.c_str(), severity, blocker.description, blocker.time);
        out_.back().set_alloc_id(blocker.alloc_id);
    }

 private:
    ProblemVector& out_;
    const std::string& name_;
    const model::Job* job_ = nullptr;
    const model::Node* node_ = nullptr;
};

std::string problem_time(int64_t unix_ns) {
    return format_rfc3339(unix_ns - unix_ns % kSecond);
}

// Reports agents' certificates. A CA that many agents share is reported for the first only.
class CertificateProblems {
 public:
    explicit CertificateProblems(int64_t now) : now_(now) {}

    void add(const ProblemSubject& subject, const model::ExpiringCertificate& certificate) {
        const tls::Expiry expiry{certificate.is_ca(), certificate.from_cluster_ca(), certificate.name(),
                                 certificate.expires()};
        if (expiry.is_ca && !authorities_.emplace(expiry.name, expiry.expires).second) return;
        const bool expired = expiry.expired(now_);
        subject.add("certificate-expiring", expired ? kSeverityCritical : kSeverityWarning,
                    fmt::format("{} {:?} {} at {}. {}", expiry.is_ca ? "CA" : "Certificate", expiry.name,
                                expired ? "expired" : "expires", problem_time(expiry.expires), expiry.fix()));
    }

 private:
    int64_t now_;
    std::set<std::pair<std::string, int64_t>> authorities_;
};

// Compares an agent's clock, if it reports one, with the leader's at the same moment.
void add_clock_problem(const ProblemSubject& subject, int64_t time, int64_t leader_time) {
    if (time <= 0 || !model::is_skewed(time - leader_time)) return;
    subject.add("clock-skew", kSeverityWarning,
                fmt::format("The clock is {} the leader's. Check time synchronization on both machines.",
                            model::describe_skew(time - leader_time)));
}

void add_disk_problem(const ProblemSubject& subject, const std::string& directory) {
    if (directory.empty()) return;
    subject.add("disk-full", kSeverityCritical,
                fmt::format("The file system of {} is full. Free space or inodes there.", directory));
}

// On a node that isolates no team, an unpatched runtime gives a job nothing that it cannot simply ask for.
void add_runtime_problem(const State& state, const model::Node& node, const ProblemSubject& subject) {
    const auto unpatched = [](const auto& attribute) {
        return attribute.first.ends_with(".runtime.unpatched");
    };
    const auto found = std::find_if(node.attributes().begin(), node.attributes().end(), unpatched);
    const auto is_isolated = [](const AllocPtr& record) {
        return !record->brief.terminal() && !record->alloc->isolation().empty();
    };
    if (found != node.attributes().end() && std::ranges::any_of(state.node_allocs(node.id()), is_isolated))
        subject.add("runtime-unpatched", kSeverityWarning,
                    fmt::format("Isolated tasks run under {}, which has known container escapes. Run on the "
                                "node: drover doctor",
                                found->second));
}

// Returns the node's sticky volumes that the allocation used last before a restore, and its replica no longer
// claims.
std::vector<RowPtr<Volumes>> diverged_volumes(const State& state, const model::Node& node,
                                              const model::KeptAllocation& kept) {
    const auto job = kept.replaced() ? nullptr : state.job(kept.namespace_(), kept.job_id());
    if (!job || !state.last_restore || kept.create_index() >= state.last_restore->lost_before()) return {};
    const auto is_later = [&](const model::HostVolumeClaim& claim) {
        return claim.job_id() == job->id() && claim.alloc_name() == kept.name() &&
               claim.modify_index() > state.restored;
    };
    auto volumes = state.volumes.in(Volumes::ByNode, node.id());
    std::erase_if(volumes, [&](const RowPtr<Volumes>& own) {
        const auto namesakes = state.volumes.in(Volumes::ByName, pair_key(own->namespace_(), own->name()));
        return own->namespace_() != job->namespace_() ||
               std::ranges::none_of(namesakes, [&](const RowPtr<Volumes>& other) {
                   return other != own && std::ranges::any_of(other->claims(), is_later);
               });
    });
    return volumes;
}

void add_restore_problems(const State& state, const model::Node& node, const ProblemSubject& subject) {
    if (node.has_drain_strategy() && waits_for_nodes(state))
        subject.add(
            "drain-paused", kSeverityWarning,
            "The drain has no deadline, and cannot move allocations that wait for others, while nodes are "
            "missing since the restore. Run: drover operator snapshot status");
    if (node.restore().awaited())
        subject.add("node-missing", kSeverityCritical,
                    "The node has not returned since the restore. Run: drover operator snapshot status",
                    node.status_updated_at() * kSecond);
    std::set<std::string> diverged;
    for (const auto& kept : node.restore().kept())
        for (const auto& volume : diverged_volumes(state, node, kept))
            if (diverged.insert(volume->id()).second)
                subject.add(
                    "volume-diverged", kSeverityWarning,
                    fmt::format("Volume {0:.8} was written after the restored snapshot, but its job now uses "
                                "another volume. Copy the data that you need, and then delete the volume. "
                                "Run: drover volume status -type host {0:.8}",
                                volume->id()));
    if (const auto disks = std::ranges::count_if(node.restore().kept(), &model::KeptAllocation::sticky_data))
        subject.add("disk-kept", kSeverityWarning,
                    fmt::format("{} sticky {} not in the restored snapshot, and will be kept for a week. "
                                "Run: drover operator snapshot status",
                                disks, disks == 1 ? "disk is" : "disks are"));
}

// Replaces a volume's key by its name. Returns false if the caller may not read the volume, or it is gone.
bool name_volume(const State& state, const model::Node& node,
                 const std::function<bool(std::string_view)>& may_read, std::string& key) {
    if (node.host_volumes().contains(key)) return true;
    const auto volume = state.volumes.get(key);
    if (!volume || volume->node_id() != node.id() || !may_read(volume->namespace_())) return false;
    key = volume->name();
    return true;
}

// `report` is null until the node has sent one to this leader.
void add_conditions(const State& state, const model::Node& node, const model::NodeReport* report,
                    const std::function<bool(std::string_view)>& may_read, const ProblemSubject& subject) {
    using Kind = model::ConditionKind;
    for (auto& condition : model::conditions_of(node)) {
        const bool of_volume =
            condition.kind == Kind::VolumeUnavailable || condition.kind == Kind::VolumeReplaced;
        if (of_volume && !name_volume(state, node, may_read, condition.subject)) continue;
        // A node that is initializing may still be waiting for its drivers.
        if (condition.kind == Kind::DriverUnhealthy && node.status() != model::kNodeStatusReady) continue;
        subject.add(condition.rule().name, condition.rule().critical ? kSeverityCritical : kSeverityWarning,
                    condition.kind == Kind::DiskPressure && report
                        ? describe_disk_pressure(state, *report, may_read)
                        : model::describe(condition));
    }
}

void add_evacuation_problems(const State& state, const model::Node& node, int64_t now, ProblemVector& out) {
    const auto records = allocs_to_evacuate(state, node);
    if (records.empty()) return;
    const auto unmovable = try_to_move(state, records, now);
    for (const auto& record : records)
        if (unmovable.contains(record))
            ProblemSubject(out, *record->job)
                .add("drain-waiting", kSeverityWarning,
                     fmt::format(
                         "Allocation {:.8} should leave its {} on node {:?}, but fits nowhere else: {}",
                         record->brief.id, has_evacuated_device(state, *record) ? "device" : "address",
                         node.name(), unmovable.at(record)));
}

void add_gpu_overuse(const State& state, const model::Node& node, const Heartbeats::Received& received,
                     const ProblemSubject& subject) {
    constexpr int64_t kDriverOverheadMb = 1024;
    const auto is_shared = [](const auto& held) { return !held.second.tenants.empty(); };
    if (std::ranges::none_of(state.usage_of(node.id()).devices, is_shared)) return;
    for (const auto& gpu : gpu_utilization(state, node, received)) {
        int64_t requested = 0;
        for (const auto& holder : gpu.holders()) requested += holder.memory_mb();
        if (requested > 0 && gpu.memory_mb() > requested + kDriverOverheadMb)
            subject.add("gpu-overused", kSeverityWarning,
                        fmt::format("{} MiB of {} are in use, but its tasks requested {} MiB. To list them, "
                                    "run: drover node status {:.8}",
                                    gpu.memory_mb(), gpu.id(), requested, node.id()));
    }
}

void add_avoided_nodes(const State& state, const model::Job& job, TrackedTime& time, ProblemVector& out) {
    if (job.status() == model::kJobStatusDead || !has_failed_attempt(state, job)) return;
    const auto summary = state.summary(job.namespace_(), job.id());
    std::set<std::string> names;
    for (const auto& [group, suspects] : find_suspects(state, job, time.now())) {
        const bool waits =
            summary && summary->summary().contains(group) && summary->summary().at(group).queued() > 0;
        for (const auto& [id, suspect] : suspects.nodes)
            if (suspects.throttled && (waits || suspect.failures >= kFailuresToBlame))
                names.insert(suspect.node->name());
    }
    for (const auto& name : names)
        ProblemSubject(out, job).add(
            "node-avoided", kSeverityWarning,
            fmt::format("The job has failed on node {:?}, which gets one index at a "
                        "time, after a growing delay. Run on that node: drover doctor",
                        name));
}

}  // namespace

ProblemVector find_evacuation_problems(const State& state, int64_t now) {
    ProblemVector out;
    state.nodes.each(
        [&](std::string_view, const NodePtr& node) { add_evacuation_problems(state, *node, now, out); });
    return out;
}

ProblemVector find_job_problems(const State& state, std::string_view key, TrackedTime& time,
                                size_t& forecasts) {
    ProblemVector out = find_allocation_problems(state, key, time);
    const auto job = state.jobs.get(key);
    if (!job) return out;
    // A parent stands for its finished runs.
    const bool finished_run = !job->parent_id().empty() && job->status() == model::kJobStatusDead &&
                              state.job(job->namespace_(), job->parent_id());
    if (job->stop() || finished_run) return out;
    add_avoided_nodes(state, *job, time, out);
    for (const auto& blocker : job_blockers(state, job, job_health(state, *job), time, forecasts))
        if (blocker.severity != JobBlocker::Routine) ProblemSubject(out, *job).add(blocker);
    return out;
}

// A node that has drained itself at its shutdown stays ineligible, although nobody has asked for that since.
void add_self_drain(const model::Node& node, const ProblemSubject& subject) {
    const auto& meta = node.last_drain().meta();
    const bool drained_itself =
        meta.contains("message") && meta.at("message") == model::kShutdownDrainMessage;
    if (!drained_itself || node.has_drain_strategy() || node.scheduling_eligibility() == model::kNodeEligible)
        return;
    const auto is_later_decision = [&](const model::NodeEvent& event) {
        return event.timestamp() > node.last_drain().updated_at() &&
               event.message().starts_with("Node marked as");
    };
    if (std::ranges::any_of(node.events(), is_later_decision)) return;
    subject.add("node-self-drained", kSeverityWarning,
                fmt::format("The node drained itself at its last shutdown (drain_on_shutdown), and is still "
                            "ineligible. Run: drover node eligibility -enable {:.8}",
                            node.id()),
                node.last_drain().updated_at());
}

ProblemVector find_node_problems(const State& state, const Heartbeats::Reports& reports, int64_t now,
                                 const std::function<bool(std::string_view)>& may_read) {
    ProblemVector out;
    CertificateProblems certificates(now);
    bool any_isolated = false;
    state.namespaces.each([&](std::string_view name, const auto&) {
        any_isolated |= isolation_of(state, name) != Isolation::Privileged;
    });
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        const ProblemSubject subject(out, *node);
        if (is_cut_off(node.get())) {
            // An ineligible node was probably shut down on purpose.
            const bool eligible = node->scheduling_eligibility() == model::kNodeEligible;
            subject.add("node-down", eligible ? kSeverityCritical : kSeverityWarning,
                        fmt::format("The node sends no heartbeats and is marked {}. {}", node->status(),
                                    kCheckNodeAdvice),
                        node->status_updated_at() * kSecond);
            return;
        }
        add_restore_problems(state, *node, subject);
        add_self_drain(*node, subject);
        const auto found = reports.find(node->id());
        add_conditions(state, *node, found == reports.end() ? nullptr : &found->second->report, may_read,
                       subject);
        if (any_isolated) add_runtime_problem(state, *node, subject);
        if (found == reports.end()) return;
        add_clock_problem(subject, found->second->report.time(), found->second->time);
        add_disk_problem(subject, found->second->report.full_disk());
        add_gpu_overuse(state, *node, *found->second, subject);
        add_plugin_problems(state, *node, found->second->report, may_read, out);
        for (const auto& certificate : found->second->report.certificates())
            certificates.add(subject, certificate);
    });
    return out;
}

void add_silent_nodes(const State& state, const Heartbeats& heartbeats, ProblemVector& out) {
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (is_cut_off(node.get()) || node->restore().awaited()) return;  // those have their own problems
        if (!heartbeats.contact(node->id()).overdue) return;
        ProblemSubject(out, *node)
            .add("node-silent", kSeverityWarning,
                 fmt::format("The node sends no heartbeats. It is marked down at the latest after "
                             "failover_heartbeat_ttl, and sooner if most other nodes report. {}",
                             kCheckNodeAdvice));
    });
}

ProblemVector find_region_problems(const State& state, const std::string& region) {
    ProblemVector out;
    if (state.on_hold())
        ProblemSubject(out, region)
            .add("cluster-on-hold", kSeverityWarning,
                 "Nothing is scheduled or changed until the move from Nomad ends. Run: drover migrate status",
                 state.on_hold_since);
    else if (state.config().pause_eval_broker())
        ProblemSubject(out, region)
            .add("scheduling-paused", kSeverityWarning,
                 "Nothing is placed while the evaluation broker is paused. To resume, run: drover operator "
                 "scheduler set-config -pause-eval-broker=false");
    return out;
}

ProblemVector find_server_problems(const cluster::OperatorHealth& health,
                                   const std::map<std::string, model::ServerReport>& reports, int64_t now) {
    ProblemVector out;
    CertificateProblems certificates(now);
    for (const auto& server : health.servers()) {
        const ProblemSubject subject(out, server.name().empty() ? server.id() : server.name());
        const auto found = reports.find(server.id());
        if (!server.healthy())
            subject.add(
                "server-unhealthy", server.voter() ? kSeverityCritical : kSeverityWarning,
                fmt::format("The server {}. The cluster's failure tolerance is {}. To check its agent, clock "
                            "and disk, run on it: drover doctor",
                            found == reports.end() ? "does not respond" : "fails autopilot's health check",
                            health.failure_tolerance()));
        if (found == reports.end()) continue;
        add_clock_problem(subject, found->second.time(), now);
        add_disk_problem(subject, found->second.full_disk());
        for (const auto& certificate : found->second.certificates()) certificates.add(subject, certificate);
        if (const auto since = found->second.backup_overdue_since(); since != 0)
            subject.add("backup-overdue", kSeverityWarning,
                        fmt::format("No scheduled backup has succeeded since {}. Check the server's log.",
                                    problem_time(since)),
                        since);
    }
    return out;
}

void add_memory_problem(const ServerMemoryUse& fullest, const std::optional<ServerMemoryUse>& refusal,
                        ProblemVector& out) {
    constexpr std::string_view kAdvice =
        "Purge jobs (a parent's with job stop -children), add memory, or run: drover system gc";
    const auto amount = [](const MemoryUse& use) {
        return fmt::format("{} of {} MB of memory ({}%)", use.used >> 20U, use.limit >> 20U, use.percent());
    };
    const auto pressure = fullest.pressure();
    if (refusal && pressure < MemoryPressure::LargestUser)
        return ProblemSubject(out, refusal->server)
            .add("server-memory", kSeverityWarning,
                 fmt::format("Work was refused in the last minute, when the server used {}. It is accepted "
                             "again. {}",
                             amount(*refusal), kAdvice));
    if (pressure == MemoryPressure::None) return;
    const char* effect = "New work will be refused if this grows";
    if (pressure == MemoryPressure::LargestUser)
        effect = "The namespace that stores the most gets no new work";
    if (pressure == MemoryPressure::AllUsers) effect = "New work is refused";
    if (pressure == MemoryPressure::Exhausted) effect = "New work and updates are refused";
    ProblemSubject(out, fullest.server)
        .add("server-memory", pressure == MemoryPressure::High ? kSeverityWarning : kSeverityCritical,
             fmt::format("The server uses {}. {}. {}", amount(fullest), effect, kAdvice));
}

void add_membership_problems(const State& current, const std::string& region,
                             const std::vector<raft::Peer>& peers,
                             const std::map<std::string, std::string>& region_errors, ProblemVector& out) {
    if (const auto rotatable = check_no_server_stopped(current, peers); !rotatable)
        ProblemSubject(out, region)
            .add("key-rotation-blocked", kSeverityWarning, "Rotation fails: " + rotatable.error().message());
    for (const auto& [other, error] : region_errors)
        ProblemSubject(out, other)
            .add("region-unreachable", kSeverityWarning,
                 "Requests to the region fail. If its servers are running and reachable, repeat `drover "
                 "cluster "
                 "federate` in both regions. Error: " +
                     error);
    if (!has(current, Feature::MachineIdentity)) return;
    for (const auto& machine : unnamed_servers(current))
        if (std::ranges::find(peers, machine->server_id(), &raft::Peer::id) == peers.end())
            ProblemSubject(out, machine->name())
                .add("server-not-renewed", kSeverityWarning,
                     fmt::format("Server certificates from before the upgrade work until this server has "
                                 "renewed. Start it, or run: drover cluster machine remove {}",
                                 machine->id()));
}

void rank_problems(const std::vector<const cluster::Problem*>& problems, cluster::ProblemList& out) {
    // There can be a problem for each job, so the sort does not read them.
    std::vector<std::tuple<bool, bool, int64_t, size_t>> order;
    order.reserve(problems.size());
    for (const auto* problem : problems)
        order.emplace_back(problem->severity() != kSeverityCritical, problem->severity() == kSeverityInfo,
                           ~problem->time(), order.size());
    std::ranges::sort(order);
    out.set_total(std::ssize(problems));
    std::map<std::string_view, int> listed;
    for (const auto& entry : order)
        if (const auto* problem = problems[std::get<size_t>(entry)];
            ++listed[problem->kind()] <= kProblemsPerKindMax)
            *out.add_problems() = *problem;
}

}  // namespace drover::server
