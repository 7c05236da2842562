// SPDX-License-Identifier: Apache-2.0
#include "simulator/replay/cluster.h"

#include "base/strings.h"
#include "model/canonicalize.h"
#include "model/feature_level.h"
#include "model/gangs.h"
#include "model/status.h"
#include "server-lite/broker/plan_check.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/state/pending_eval.h"

namespace drover::server::replay {
namespace {

constexpr const char* kDriver = "exec";
// Traces give a share of a GPU in thousandths, whatever its model, and jobs request it as memory.
constexpr int64_t kMibPerMilliGpu = 16;
constexpr int64_t kTaskCpuMin = 1, kTaskMemoryMbMin = 10;  // the smallest valid request

// A core has 1000 MHz, so that millicores are MHz.
model::Node make_node(const NodeSpec& spec, const std::string& id) {
    model::Node node;
    node.set_id(id);
    node.set_name(id);
    node.set_datacenter("dc1");
    node.set_node_pool(std::string(model::kNodePoolDefault));
    node.set_status(std::string(model::kNodeStatusReady));
    node.set_scheduling_eligibility(std::string(model::kNodeEligible));
    auto& driver = (*node.mutable_drivers())[kDriver];
    driver.set_detected(true);
    driver.set_healthy(true);
    auto& resources = *node.mutable_node_resources();
    resources.mutable_cpu()->set_cpu_shares(spec.cpu_milli);
    resources.mutable_cpu()->set_total_cpu_cores(static_cast<uint32_t>((spec.cpu_milli + 999) / 1000));
    resources.mutable_memory()->set_memory_mb(spec.memory_mb);
    resources.mutable_disk()->set_disk_mb(1 << 30);
    if (spec.gpus > 0) {
        auto& device = *resources.add_devices();
        device.set_vendor("nvidia");
        device.set_type("gpu");
        device.set_name(spec.model);
        device.mutable_sharing()->set_memory_mb(kWholeGpu * kMibPerMilliGpu);
        for (int64_t i = 0; i < spec.gpus; ++i) {
            auto& instance = *device.add_instances();
            instance.set_id(std::to_string(i));
            instance.set_healthy(true);
        }
    }
    node.set_computed_class(computed_class(node));
    return node;
}

void request_gpus(model::RequestedDevice& device, const TaskSpec& request) {
    device.set_name("nvidia/gpu");
    device.set_count(static_cast<uint64_t>(request.gpus));
    if (request.gpu_milli < kWholeGpu)
        device.set_memory(fmt::format("{} MiB", request.gpu_milli * kMibPerMilliGpu));
    if (request.models.empty()) return;
    auto& constraint = *device.add_constraints();
    constraint.set_l_target("${device.model}");
    constraint.set_operand("set_contains_any");
    constraint.set_r_target(join(request.models, ","));
}

}  // namespace

int64_t Setup::gpus() const {
    int64_t total = 0;
    for (const auto& node : nodes) total += node.gpus;
    return total;
}

model::Job make_job(const JobId& id, const TaskSpec& request, int64_t members, int64_t limit_ns) {
    model::Job job;
    job.set_namespace_(id.first);
    job.set_id(id.second);
    job.set_type(std::string(model::kJobTypeBatch));
    auto& group = *job.add_task_groups();
    group.set_name("work");
    group.set_count(members);
    if (members > 1) group.set_gang("work");
    if (limit_ns > 0) group.set_max_run_duration(limit_ns);
    auto& task = *group.add_tasks();
    task.set_name("work");
    task.set_driver(kDriver);
    auto& resources = *task.mutable_resources();
    resources.set_cpu(std::max(request.cpu_milli, kTaskCpuMin));
    resources.set_memory_mb(std::max(request.memory_mb, kTaskMemoryMbMin));
    if (request.gpus > 0) request_gpus(*resources.add_devices(), request);
    model::canonicalize(job);
    model::set_default_gang_recovery(job, nullptr);
    return job;
}

Status Cluster::start() {
    if (setup_.gpus() == 0)
        return Error(Code::InvalidArgument,
                     "the cluster has no GPUs: set -gpus, or list GPU nodes in -node-file");
    cmd::Command command;
    command.mutable_feature_level()->set_level(model::kFeatureLevel);
    DROVER_CHECK(apply(command));
    *command.mutable_scheduler_config()->mutable_config() = setup_.config;
    DROVER_CHECK(apply(command));
    for (const auto& quota : setup_.quotas) {
        *command.mutable_namespace_change()->add_quotas() = quota;
        DROVER_CHECK(apply(std::exchange(command, {})));
    }
    for (const auto& spec : setup_.nodes) {
        *command.mutable_node_upsert()->mutable_node() = make_node(spec, seeded_.uuid());
        DROVER_CHECK(apply(command));
    }
    return {};
}

Status Cluster::submit(model::Job job) {
    DROVER_CHECK(ensure_namespace(job.namespace_()));
    cmd::Command command;
    auto& upsert = *command.mutable_job_upsert();
    *upsert.mutable_eval() = pending_eval(job, model::kTriggerJobRegister, seeded_.uuid());
    *upsert.mutable_job() = std::move(job);
    DROVER_CHECK(apply(std::move(command)));
    return run_scheduler();
}

Status Cluster::finish(const std::vector<JobId>& jobs) {
    for (const auto& job : jobs) {
        DROVER_CHECK(report(job, model::kAllocClientComplete));
        DROVER_CHECK(remove(job));
    }
    return run_scheduler();
}

// Applies a command, and tells the queue what leader/evaluations.cpp would.
Status Cluster::apply(cmd::Command command) {
    command.set_time(now_);
    Changes changes;
    DROVER_CHECK(apply_in_place(*state_, state_->index + 1, command, changes));
    std::set<std::string> freed;
    for (const auto& change : changes) {
        if (const auto job = change.was<Jobs>(); job && !change.after)
            queue_.remove({job->namespace_(), job->id()});
        if (const auto alloc = change.now<Allocs>(); alloc && !holds_resources(*alloc)) {
            freed.emplace(alloc->brief.node_id);
            queue_.quota_freed(std::string(quota_name_of(*state_, alloc->brief.ns)), state_->index);
        }
        const auto eval = change.now<Evals>();
        if (!eval) continue;
        if (eval->status() == model::kEvalStatusPending) pending_.push_back(eval);
        if (eval->status() == model::kEvalStatusBlocked) queue_.wait(eval, *state_);
        if (model::eval_terminal(eval->status())) queue_.finished(eval->id());
        if (eval->status() == model::kEvalStatusComplete && eval->failed_tg_allocs().empty())
            queue_.remove({eval->namespace_(), eval->job_id()});
    }
    if (!freed.empty()) queue_.capacity_freed_on(freed, state_->index);
    return {};
}

Status Cluster::ensure_namespace(const std::string& name) {
    if (const auto stored = state_->namespaces.get(name); stored && stored->create_index() != 0) return {};
    cmd::Command command;
    auto& created = *command.mutable_namespace_change()->add_namespaces();
    created.set_name(name);
    if (setup_.weights.contains(name)) created.set_fair_share_weight(setup_.weights.at(name));
    if (state_->quotas.get(name)) created.set_quota(name);
    return apply(std::move(command));
}

bool Cluster::is_running(const JobId& job) const {
    return std::ranges::any_of(state_->job_allocs(job.first, job.second),
                               [](const AllocPtr& record) { return !record->brief.terminal(); });
}

Status Cluster::run_scheduler() {
    for (;;) {
        auto evals = queue_.next(*state_, now_);
        for (auto& eval : std::exchange(pending_, {}))
            if (!queue_.holds_back(eval)) evals.push_back(std::move(eval));
        if (evals.empty()) return {};
        for (const auto& eval : evals) DROVER_CHECK(evaluate(state_->eval(eval->id())));
    }
}

Status Cluster::evaluate(const EvalPtr& eval) {
    if (model::eval_terminal(eval->status())) {
        queue_.finished(eval->id());
        return {};
    }
    const auto context = queue_.context_for(*eval, *state_, now_);
    ScheduleInput input{state_, eval, now_, seeded_.next()};
    input.queue = &context;
    auto decision = schedule(input);
    if (decision.forecast) queue_.set_forecast(std::move(*decision.forecast));
    if (decision.eval.status() == model::kEvalStatusFailed)
        return Error(Code::Internal, decision.eval.status_description());
    if (still_waits(*eval, decision)) {
        queue_.wait(std::make_shared<const model::Evaluation>(std::move(decision.eval)), *state_);
        return {};
    }
    auto checked = check_plan(*state_, std::move(decision.plan));
    if (!checked.full())
        return make_error(Code::Internal, "the scheduler made an invalid plan: {}",
                          checked.refused.front().second);
    const bool placed = !checked.accepted.placements().empty();
    std::set<JobId> victims;
    for (const auto& stop : checked.accepted.stops())
        if (const auto record = state_->alloc(stop.alloc_id()); !stop.preempted_by().empty())
            victims.emplace(record->brief.ns, record->brief.job_id);
    cmd::Command command;
    *command.mutable_plan() = std::move(checked.accepted);
    DROVER_CHECK(apply(std::move(command)));
    for (const auto& victim : victims)
        DROVER_CHECK(report(preempted_.emplace_back(victim), model::kAllocClientComplete));
    if (!placed) return {};
    return report(started_.emplace_back(eval->namespace_(), eval->job_id()), model::kAllocClientRunning);
}

Status Cluster::report(const JobId& job, std::string_view client_status) {
    cmd::Command command;
    auto& updates = *command.mutable_alloc_client_update();
    for (const auto& record : state_->job_allocs(job.first, job.second)) {
        if (record->brief.client_terminal) continue;
        auto& update = *updates.add_allocs();
        update.set_id(std::string(record->brief.id));
        update.set_client_status(std::string(client_status));
    }
    return apply(std::move(command));
}

Status Cluster::remove(const JobId& job) {
    cmd::Command command;
    auto& deregister = *command.mutable_job_deregister();
    deregister.set_namespace_(job.first);
    deregister.set_job_id(job.second);
    deregister.set_purge(true);
    DROVER_CHECK(apply(command));
    auto& reap = *command.mutable_reap();
    for (const auto& eval : state_->job_evals(job.first, job.second)) reap.add_evals(eval->id());
    return apply(std::move(command));
}

}  // namespace drover::server::replay
