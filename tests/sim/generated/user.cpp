// SPDX-License-Identifier: Apache-2.0
#include "agent/task/events.h"
#include "jobspec/job.h"
#include "model/template_restart.h"
#include "proto/cluster/dispatch.pb.h"
#include "proto/cluster/rollouts.pb.h"
#include "proto/cluster/runs.pb.h"
#include "proto/cluster/scaling.pb.h"
#include "server-lite/runs/run_results.h"
#include "server-lite/runs/runs.h"
#include "tests/sim/generated/availability.h"
#include "tests/sim/generated/cluster.h"

namespace drover::server::sim::generated {

namespace {

template <class Request>
Request job_request(const model::Job& job) {
    Request request;
    request.set_job_id(job.id());
    return request;
}

void set_release(model::Job& job, int release, bool broken) {
    for (auto& group : *job.mutable_task_groups()) {
        auto& env = *group.mutable_tasks(0)->mutable_env();
        env["RELEASE"] = std::to_string(release);
        env["BROKEN"] = broken ? "1" : "0";
    }
}

// Returns the node that an edit has excluded, if any.
std::string avoided_node(const model::Job& job) {
    const auto found = std::ranges::find(job.constraints(), "!=", &model::Constraint::operand);
    return found == job.constraints().end() ? "" : found->r_target();
}

model::Job edited(model::Job job, const Step& step) {
    auto& group = *job.mutable_task_groups(0);
    if (step.has("priority")) job.set_priority(step.number("priority"));
    if (step.has("array") && group.has_max_concurrent()) group.set_max_concurrent(step.number("array"));
    if (step.has("limit")) group.set_max_run_duration(step.number("limit") * kSecond);
    if (step.has("count")) group.set_count(step.number("count"));
    if (step.verb == "start") job.set_stop(false);
    if (!step.has("avoid")) return job;
    job.clear_constraints();
    auto& constraint = *job.add_constraints();
    constraint.set_l_target("${node.unique.name}");
    constraint.set_operand("!=");
    constraint.set_r_target("n" + step.text("avoid"));
    return job;
}

// Lets a sysbatch run change its outcome, and start on the nodes that have no final result.
void allow_further_nodes(const State& state, const model::Job& job, JobIntent& intent, uint64_t at) {
    const RunResults results(state, job, state.summary(job.namespace_(), job.id()).get());
    for (const auto& group : job.task_groups()) {
        const int64_t known = results.size(job, group);
        intent.reopen.grant(at, known, INT64_MAX, group.name());
        for (int64_t index = 0; index < known; ++index)
            if (const auto& outcome = results.at(group.name(), index).outcome();
                outcome.empty() || is_requeued(outcome, group))
                intent.reopen.grant(at, index, index, group.name());
    }
}

}  // namespace

bool User::perform(const Step& step) {
    if (step.verb != "revive-servers" && !step.has("node"))
        for (int i = 0; i < 60 && !cluster_.servers->state(); ++i) cluster_.wait(1);
    if (step.verb == "team") return add_team(cluster_, step);
    if (step.verb == "map-users") return map_users(cluster_);
    if (step.has("node")) return change_node(step);
    if (!step.has("job")) return change_servers(step);
    const auto job = cluster_.state()->job(namespace_of(step.text("job")), step.text("job"));
    if (!job && step.verb != "run") return false;
    if (const auto done = change_job(step, job)) return *done;
    if (const auto done = control_run(step, *job)) return *done;
    if (const auto done = change_deployment(step, *job)) return *done;
    return change_alloc(step);
}

// Applies the manual's rules for what an update runs again.
void User::allow_update(const model::Job& before, const model::Job& after) {
    auto& intent = ledger_.intents[before.id()];
    const uint64_t at = next_index();
    const auto& outcome = cluster_.state()->summary(before.namespace_(), before.id())->outcome();
    const bool changes_tasks = release_of(before) != release_of(after),
               starts = before.stop() && !after.stop();
    const bool batch = model::runs_to_completion(before.type());
    if (changes_tasks || after.stop() || avoided_node(before) != avoided_node(after)) intent.stop.grant(at);
    if (starts || outcome == "skipped") intent.reopen.grant(at);
    if (starts || !outcome.empty()) intent.held_since.clear();
    intent.concurrency_max = std::max({intent.concurrency_max, before.task_groups(0).max_concurrent(),
                                       after.task_groups(0).max_concurrent()});
    if (after.stop() ||
        (model::runs_on_every_node(before.type()) && avoided_node(before) != avoided_node(after)))
        intent.discard.grant(at);
    if (before.task_groups(0).max_run_duration() > 0 &&
        before.task_groups(0).max_run_duration() != after.task_groups(0).max_run_duration())
        intent.stop.grant(at);  // the old limit may have been reached
    for (const auto& group : before.task_groups()) {
        const auto* now = model::find_group(after, group.name());
        const int64_t count = now ? now->count() : 0;
        if (count != group.count())
            for (auto* permits : {&intent.repeat, &intent.reopen, &intent.stop, &intent.discard})
                permits->grant(at, std::min(count, group.count()), INT64_MAX, group.name());
        // After a failed update, any index can be the one that is scaled away.
        if (const auto deployment = cluster_.state()->latest_deployment(before.namespace_(), before.id());
            count < group.count() && deployment && deployment->status() == model::kDeploymentFailed)
            for (auto* permits : {&intent.stop, &intent.discard})
                permits->grant(at, 0, INT64_MAX, group.name());
        release_unreachable([&](const Attempt& one) {
            return one.job_id == before.id() && (after.stop() || one.index >= count);
        });
        const bool restarts = starts && !outcome.empty() && outcome != "cancelled";
        if (batch && (changes_tasks || restarts || !group.has_max_concurrent()))
            for (auto* permits : {&intent.repeat, &intent.reopen})
                permits->grant(at, 0, INT64_MAX, group.name());
    }
}

void User::release_unreachable(const std::function<bool(const Attempt&)>& matches) {
    for (auto& [id, attempt] : ledger_.attempts) attempt.released |= attempt.unreachable && matches(attempt);
}

bool User::submit(const model::Job& job) {
    auto& intent = ledger_.intents[job.id()];
    if (const auto before = cluster_.state()->job(job.namespace_(), job.id())) {
        allow_update(*before, job);
    } else if (intent.concurrency_max > 0 ||
               cluster_.state()->runs.count_in(Runs::ByJob, job_key(job.namespace_(), job.id())) > 0) {
        for (auto* permits : {&intent.repeat, &intent.reopen, &intent.discard}) permits->grant(next_index());
        intent.held_since.clear();
    }
    cluster::JobRegisterRequest request;
    *request.mutable_job() = job;
    request.mutable_write()->set_namespace_(namespace_of(job.id()));
    request.mutable_write()->set_auth_token(secret_of(*cluster_.state(), job.submitter()));
    return cluster_.call("Job.Register", request);
}

std::optional<bool> User::change_job(const Step& step, const JobPtr& job) {
    auto& intent = ledger_.intents[step.text("job")];
    if (step.verb == "run") {
        jobspec::JobSource source;
        source.text = job_file(step);
        model::Job parsed;
        EXPECT_FALSE(jobspec::parse_job(source, parsed).has_errors()) << source.text;
        set_release(parsed, ++releases_, false);
        parsed.set_namespace_(namespace_of(parsed.id()));
        parsed.set_submitter(step.text("by"));
        if (step.has("begin"))
            parsed.set_start_after(
                format_rfc3339(cluster_.world.unix_now() + step.number("begin") * kSecond));
        if (job) intent.discard.grant(next_index());  // the earlier file may have had no sticky disk
        intent.launched_by_hand |= job != nullptr || intent.stop.granted_after(0);
        return submit(parsed);
    }
    if (step.verb == "edit" || step.verb == "start") {
        auto changed = edited(*job, step);
        if (step.has("tasks")) set_release(changed, ++releases_, step.has("broken"));
        if (step.has("as")) {
            // The ID of a run that has ended is free for anyone.
            if (!is_run(*job) || has_ended(*cluster_.state(), *job) ||
                job->task_groups(0).tasks(0).user().empty())
                return false;
            if (step.text("as") != "tom" && !step.has("tasks")) allow_update(*job, changed);
            return edit_for_owner(cluster_, step.text("as"), changed);
        }
        return (step.verb == "edit" || job->stop()) && submit(changed);
    }
    if (step.verb == "scale") {
        const auto changed = edited(*job, step);
        allow_update(*job, changed);
        auto request = job_request<cluster::JobScaleRequest>(*job);
        request.set_count(changed.task_groups(0).count());
        (*request.mutable_target())["Group"] = "g";
        return cluster_.call("Scaling.Scale", request);
    }
    if (step.verb == "revert") {
        const auto earlier = cluster_.state()->job_version(job->namespace_(), job->id(), job->version() - 1);
        if (!earlier) return false;
        auto started = *earlier;
        started.set_stop(false);
        allow_update(*job, *earlier);
        allow_update(*job, started);
        auto request = job_request<cluster::JobRevertRequest>(*job);
        request.set_job_version(earlier->version());
        return cluster_.call("Job.Revert", request);
    }
    if (step.verb != "stop" && step.verb != "purge") return std::nullopt;
    intent.stop.grant(next_index());
    intent.discard.grant(next_index());
    intent.held_since.clear();
    intent.launched_by_hand |= step.verb == "purge";  // its children no longer have a parent
    release_unreachable([&](const Attempt& one) { return one.job_id == job->id(); });
    for (auto& [id, attempt] : ledger_.attempts)
        attempt.repeat_allowed |=
            step.verb == "purge" && attempt.job_id == job->id() && attempt.reported_at == 0;
    auto request = job_request<cluster::JobDeregisterRequest>(*job);
    request.set_purge(step.verb == "purge");
    request.set_no_shutdown_delay(step.has("no-delay"));
    return cluster_.call("Job.Deregister", request);
}

std::optional<bool> User::control_run(const Step& step, const model::Job& job) {
    auto& intent = ledger_.intents[job.id()];
    const uint64_t at = next_index();
    if (step.verb == "evaluate") {
        auto request = job_request<cluster::JobEvaluateRequest>(job);
        request.set_force_reschedule(step.has("force"));
        if (step.has("force")) intent.reopen.grant(at);
        if (job.type() == model::kJobTypeSysBatch) allow_further_nodes(*cluster_.state(), job, intent, at);
        return cluster_.call("Job.Evaluate", request);
    }
    if (step.verb == "launch") {
        intent.launched_by_hand = true;
        return job.has_periodic()
                   ? cluster_.call("Dispatch.ForcePeriodic", job_request<cluster::PeriodicForceRequest>(job))
                   : cluster_.call("Dispatch.Job", job_request<cluster::JobDispatchRequest>(job));
    }
    if (step.verb != "hold" && step.verb != "release" && step.verb != "cancel" && step.verb != "retry" &&
        step.verb != "requeue")
        return std::nullopt;
    auto request = job_request<cluster::RunControlRequest>(job);
    request.set_action(step.verb);
    request.set_all(step.has("all"));
    const int64_t first = step.number("index"), last = step.number("index", INT64_MAX);
    if (step.has("index")) {
        request.set_group("g");
        request.add_indexes(first);
    }
    if (step.verb == "release") intent.held_since.clear();
    if (step.verb == "requeue") intent.stop.grant(at, first, last, request.group());
    if (step.verb == "cancel") {
        intent.stop.grant(at, first, last, request.group());
        release_unreachable([&](const Attempt& one) {
            return one.job_id == job.id() && one.index >= first && one.index <= last;
        });
    }
    if (!cluster_.call("Runs.Control", request)) return false;
    for (const auto& record : cluster_.state()->job_allocs(job.namespace_(), job.id()))
        if (record->brief.stop_reason == model::STOP_REQUEUED)
            ledger_.attempt(*record->alloc, *record->job).repeat_allowed = true;
    if (step.verb == "hold")
        intent.held_since.try_emplace(step.number("index", -1), cluster_.world.unix_now());
    if (step.verb != "retry") return true;
    intent.held_since.clear();
    intent.reopen.grant(at, first, last, request.group());
    if (step.has("all") || step.has("index") || job.type() == "sysbatch" ||
        !job.task_groups(0).gang().empty())
        intent.repeat.grant(at, first, last, request.group());
    return true;
}

std::optional<bool> User::change_deployment(const Step& step, const model::Job& job) {
    if (step.verb != "promote" && step.verb != "set-healthy" && !step.verb.ends_with("-deployment"))
        return std::nullopt;
    const auto deployment = cluster_.state()->latest_deployment(job.namespace_(), job.id());
    const auto send = [&](std::string_view method, auto request) {
        if (deployment) request.set_deployment_id(deployment->id());
        return deployment && cluster_.call(method, request);
    };
    if (step.verb == "fail-deployment") return send("Rollouts.Fail", cluster::DeploymentFailRequest());
    if (step.verb == "promote") {
        cluster::DeploymentPromoteRequest request;
        request.set_all(true);
        return send("Rollouts.Promote", request);
    }
    if (step.verb == "set-healthy") {
        cluster::DeploymentAllocHealthRequest request;
        for (const auto& record : cluster_.state()->job_allocs(job.namespace_(), job.id()))
            if (deployment && record->brief.deployment_id == deployment->id() && !record->brief.terminal())
                request.add_healthy(std::string(record->brief.id));
        return send("Deployment.SetAllocHealth", request);
    }
    cluster::DeploymentPauseRequest request;
    request.set_pause(step.verb == "pause-deployment");
    return send("Rollouts.Pause", request);
}

bool User::change_alloc(const Step& step) {
    using namespace agent::alloc_event;
    std::multimap<std::string, std::pair<Client*, Runner*>> live;  // by slot
    for (auto& client : cluster_.clients)
        for (const auto& [id, runner] : client.runners)
            if (runner->attempt.job_id == step.text("job") &&
                runner->machine().phase() == agent::AllocMachine::Phase::Live)
                live.insert({runner->attempt.slot, {&client, runner.get()}});
    if (live.empty()) return false;
    if (step.verb == "change-template") {
        if (!model::uses_rolling_restart(live.begin()->second.second->attempt.group())) return false;
        for (const auto& [slot, one] : live)
            one.first->request_restart(one.second->attempt.id, cluster_.world.unix_now());
        return true;
    }
    if (step.verb == "resume-task") {
        for (const auto& [slot, one] : live)
            if (std::ranges::any_of(one.second->views(), &agent::TaskView::paused))
                one.second->input(Pause{"main", std::nullopt});
        return true;
    }
    if (step.verb == "repair-checks") {
        for (const auto& [slot, one] : live)
            if (std::exchange(one.second->attempt.check_broken, false))
                one.first->set_check(one.second->attempt, true);
        return true;
    }
    const auto [client, runner] = std::next(live.begin(), step.number("pick") % std::ssize(live))->second;
    auto& attempt = runner->attempt;
    if (step.verb == "break-check") {
        if (attempt.check_passed_at == 0 || attempt.fails_check()) return false;
        attempt.check_warns = step.has("warns");
        client->set_check(attempt, false);
        return attempt.check_broken = true;
    }
    attempt.stop_allowed = true;
    if (step.verb == "stop-alloc") {
        attempt.stopped_by_hand = true;
        attempt.released |= attempt.unreachable || (step.has("force") && attempt.node_failed);
        attempt.abandoned |= step.has("force");
        cluster::AllocStopRequest request;
        request.set_alloc_id(attempt.id);
        request.set_force(step.has("force"));
        return cluster_.call("Alloc.Stop", request);
    }
    if (!attempt.runs("main") || runner->machine().wanted() != agent::Wanted::Run) return false;
    if (step.verb != "crash-task") attempt.restart_began_at = cluster_.world.unix_now();
    if (step.verb == "pause-task") runner->input(Pause{"main", true});
    if (step.verb == "crash-task")
        for (auto& process : attempt.processes)
            if (process.task == "main") client->exit_process(attempt, process, 0, 1);
    if (step.verb == "fail-device") {
        if (attempt.group().tasks(0).resources().devices().empty()) return false;
        auto event = agent::events::driver_message(cluster_.world.unix_now(), "a device failed");
        event.set_fails_task(true);
        attempt.repeat_allowed = true;
        runner->input("main", agent::task_event::Kill{{agent::events::as_device_fault(
                                  event, model::runs_to_completion(attempt.alloc->job().type()))}});
    }
    if (step.verb != "restart-alloc") return true;
    attempt.repeat_allowed = true;
    Restart request{{}, "requested", step.has("all")};
    for (const auto& task : runner->views())
        if (step.has("all") || task.running) request.tasks.push_back(task.name);
    runner->input(request);
    return true;
}

bool User::change_node(const Step& step) {
    auto& client = cluster_.clients[static_cast<size_t>(step.number("node")) % cluster_.clients.size()];
    const auto& node = client.node();
    ledger_.nodes_have_left = true;
    if (step.has("late") && !client.is_healthy()) client.delay_stream(step.text("late"), 6 * kSecond);
    if (step.verb == "partition" || step.verb == "reconnect")
        return client.set_partitioned(step.verb == "partition");
    if (step.verb.ends_with("-volume")) return client.set_volume_hung(step.verb == "hang-volume");
    if (step.verb == "evacuate-gpu")
        for (auto& [id, attempt] : ledger_.attempts)
            if (const auto record = cluster_.state()->alloc(id); record && attempt.node == node.name())
                attempt.stop_allowed |= serves_on_gpu(*record, "gpu-0");
    if (step.verb == "break-node") client.check_finds_fault = step.has("checked");
    for (const char* verb : {"break-node", "break-setup", "break-disk", "change-address", "fail-check",
                             "evacuate-gpu", "repair-hardware"})
        if (step.verb == verb) return client.change_hardware(verb);
    if (step.verb == "power-off") return client.power_off();
    if (step.verb == "shut-down") return client.shut_down();
    if (step.verb == "kill-agent") return client.kill_agent();
    if (step.verb == "boot") return client.boot();
    const auto stored = cluster_.state()->node(node.id());
    if (!stored) return false;
    if (const auto done = change_announcement(cluster_, step, *stored)) return *done;
    if (step.verb == "cordon" || (step.verb == "undrain" && !stored->has_drain_strategy())) {
        cluster::NodeUpdateEligibilityRequest request;
        request.set_node_id(node.id());
        request.set_eligibility(step.verb == "cordon" ? "ineligible" : "eligible");
        return stored->scheduling_eligibility() != request.eligibility() &&
               cluster_.call("Node.UpdateEligibility", request);
    }
    for (auto& [id, attempt] : ledger_.attempts) {
        if (attempt.node != node.name() || attempt.reported_at != 0) continue;
        attempt.stop_allowed = true;
        if (step.verb == "purge-node") attempt.abandoned = attempt.released = attempt.unreachable = true;
    }
    if (step.verb == "purge-node") {
        cluster::NodeDeregisterRequest request;
        request.add_node_ids(node.id());
        return cluster_.call("Node.Deregister", request);
    }
    cluster::NodeUpdateDrainRequest request;
    request.set_node_id(node.id());
    request.set_mark_eligible(step.verb == "undrain");
    if (step.verb == "drain") {
        request.mutable_drain_spec()->set_deadline(step.number("deadline", 1) * kSecond);
        request.mutable_drain_spec()->set_ignore_system_jobs(step.has("keep-system"));
    }
    return cluster_.call("Node.UpdateDrain", request);
}

bool User::change_servers(const Step& step) {
    auto& servers = *cluster_.servers;
    if (step.verb == "gc") return cluster_.call("Cluster.GarbageCollect", cluster::StatusRequest());
    if (step.verb == "lose-servers") return snapshot_ && servers.size() == 1 && lose_servers();
    if (step.verb == "snapshot") snapshot_time_ = cluster_.world.unix_now();
    if (step.verb == "snapshot") return (snapshot_ = servers.state()) != nullptr;
    if (step.verb == "restore") return snapshot_ && restore();
    const bool all_up = servers.standings().size() == servers.size();
    if (servers.size() == 1 || step.verb != (all_up ? "kill-leader" : "revive-servers")) return false;
    for (size_t i = 0; i < servers.size(); ++i) {
        EXPECT_TRUE(servers.revive(i));
        if (all_up && servers.leads(i)) servers.kill(i);
    }
    return true;
}

// A restore undoes the user's changes since the snapshot. Jobs without any must not notice it.
bool User::restore() {
    const auto before = cluster_.state();
    const uint64_t at = next_index();
    for (auto& [id, attempt] : ledger_.attempts)
        attempt.collected |= snapshot_->alloc(id) && !before->alloc(id);
    for (auto& [id, intent] : ledger_.intents) {
        const auto saved = snapshot_->job(namespace_of(id), id), current = before->job(namespace_of(id), id);
        intent.held_since.clear();
        intent.launched_by_hand = true;
        const bool edited = !saved || intent.stop.granted_after(snapshot_->index) ||
                            intent.reopen.granted_after(snapshot_->index);
        if (!saved || intent.repeat.granted_after(snapshot_->index)) intent.repeat.grant(at);
        const auto record = latest_run_record(*before, namespace_of(id), id);
        if (edited || (record && record->status() == "skipped"))
            intent.reopen.grant(at);  // its dependency is decided again
        const auto deployment = snapshot_->latest_deployment(namespace_of(id), id);
        const bool redeploys =
            deployment && model::deployment_active(deployment->status()) && deployment->job_version() > 0;
        if (!edited && !redeploys && (!current || current->job_modify_index() == saved->job_modify_index()))
            continue;
        intent.stop.grant(at);
        intent.discard.grant(at);
        for (auto& [alloc_id, attempt] : ledger_.attempts)
            if (attempt.job_id == id && attempt.reported_at == 0 && !snapshot_->alloc(alloc_id))
                attempt.abandoned = attempt.released = attempt.repeat_allowed = true;
    }
    if (!cluster_.servers->restore(*snapshot_, cluster_.world.unix_now() - snapshot_time_)) return false;
    check_restored_services(ledger_, *before, *snapshot_, *cluster_.state());
    return true;
}

}  // namespace drover::server::sim::generated
