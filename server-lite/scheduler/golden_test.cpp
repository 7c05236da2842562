// SPDX-License-Identifier: Apache-2.0
// Goal: what the scheduler decides, as text. Method: each file of tests/golden/scheduler is a story, told
// command by command on one state; tests/support/golden.h has the format.
#include <gtest/gtest.h>

#include "base/clock.h"
#include "base/strings.h"
#include "model/csi.h"
#include "model/feature_level.h"
#include "model/sorted_map.h"
#include "model/status.h"
#include "server-lite/broker/plan_check.h"
#include "server-lite/broker/rejection_tracker.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/leader/janitor.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/scheduler/scheduler.h"
#include "server-lite/testing/golden_input.h"
#include "server-lite/testing/golden_queue.h"
#include "server-lite/testing/golden_text.h"
#include "tests/support/golden.h"

namespace drover::server {
namespace {

using namespace scenario;

// A cluster of one thread: state, and a clock that only the story moves.
class Story {
 public:
    std::string run(const std::string& verb, const std::vector<std::string>& words) {
        Args args;
        const std::string name = words.empty() ? "" : words[0];
        for (size_t i = 1; i < words.size(); ++i) {
            const auto eq = words[i].find('=');
            args[words[i].substr(0, eq)] = eq == std::string::npos ? "" : words[i].substr(eq + 1);
        }
        const std::string out = act(verb, name, args);
        return out.empty() ? "ok\n" : out;
    }

 private:
    std::string act(const std::string& verb, const std::string& name, Args& args) {
        if (verb == "node") return node(name, args);
        if (verb == "job") return job(name, args);
        if (verb == "scale") return scale(name, args);
        if (verb == "configure") return configure(name, args);
        if (verb == "volume") return volume(name, args);
        if (verb == "evals") return evals(name);
        if (verb == "quota") return quota(name, args);
        if (verb == "stop") return stop(name);
        if (verb == "client") return client(name, args);
        if (verb == "eval") return eval(name, args);
        if (verb == "unblock") return unblock(name);
        if (verb == "migrate") return migrate(name);
        if (verb == "force") return force(name);
        if (verb == "drain") return drain(name);
        if (verb == "drained") return drained(name);
        if (verb == "eligible" || verb == "ineligible") return set_eligibility(name, verb);
        if (verb == "forget") return forget(name);
        if (verb == "fail" || verb == "pause" || verb == "resume") return decide(verb, name);
        if (verb == "promote") return promote(name, args);
        if (verb == "deployment") return deployment(name);
        if (verb == "cancel") return cancel(name);
        if (verb == "gc") return collect_garbage();
        if (verb == "wait") return now_ += *parse_duration(name), "";
        if (verb == "allocs") return allocs(name);
        if (verb == "why") return why(name);
        if (verb == "csi") return csi_volume(name, args);
        if (verb == "claim" || verb == "release") return claim(name, verb == "claim");
        if (verb == "upgrade") return upgrade();
        if (verb == "pulled") return pulled(name, args);
        if (verb == "nodes") return nodes();
        if (verb == "track")
            return rejections_.emplace(number(args, "threshold", 1), *parse_duration(name)), "";
        return queue_.act(verb, name, args, now_).value_or("unknown command " + verb + "\n");
    }

    uint64_t apply(cmd::Command command) {
        command.set_time(now_);
        Changes changes;
        auto status = apply_command(state_, state_.index + 1, command, changes);
        EXPECT_TRUE(status) << status.error().message();
        return state_.index;
    }
    std::string id(const char* kind) { return fmt::format("{}-{}", kind, ++ids_); }

    std::string node(const std::string& name, Args args) {
        cmd::Command command;
        auto& node = *command.mutable_node_upsert()->mutable_node();
        if (auto old = state_.node(name)) node = *old;
        fill_node(node, name, args);
        apply(std::move(command));
        return "";
    }

    // `also`: one more group for the job as it is.
    std::string job(const std::string& name, Args args) {
        cmd::Command command;
        auto& upsert = *command.mutable_job_upsert();
        upsert.set_versions_kept(6);
        auto job = job_of(name, args);
        const auto ns = job.namespace_();
        if (args.contains("also")) {
            *upsert.mutable_job() = *state_.job(ns, name);
            *upsert.mutable_job()->add_task_groups() = job.task_groups(0);
        } else {
            *upsert.mutable_job() = std::move(job);
        }
        apply(std::move(command));
        namespaces_[name] = ns;
        return fmt::format("version {}\n", state_.job(ns, name)->version());
    }
    std::string scale(const std::string& name, Args args) {
        cmd::Command command;
        auto& scaling = *command.mutable_job_scaling();
        scaling.set_namespace_("default");
        scaling.set_job_id(name);
        const auto job = state_.job("default", name);
        (*scaling.mutable_job()->mutable_job() = *job)
            .mutable_task_groups(0)
            ->set_count(number(args, "count", 1));
        if (const auto failed = inherited_failure(state_, job, "g"))
            (*scaling.mutable_failed_deployment() = *failed).set_id(id("deployment"));
        apply(std::move(command));
        return eval(name, {{"trigger", std::string(model::kTriggerScaling)}});
    }
    std::string namespace_of(const std::string& job) {
        return namespaces_.try_emplace(job, "default").first->second;
    }

    // `configure ALGORITHM preempt=service,batch`
    std::string configure(const std::string& algorithm, Args args) {
        cmd::Command command;
        auto& config = *command.mutable_scheduler_config()->mutable_config();
        config.set_scheduler_algorithm(algorithm);
        for (const auto& type : split(args["preempt"], ',')) {
            auto& by = *config.mutable_preemption_config();
            if (type == "service") by.set_service_scheduler_enabled(true);
            if (type == "batch") by.set_batch_scheduler_enabled(true);
            if (type == "system") by.set_system_scheduler_enabled(true);
            if (type == "sysbatch") by.set_sys_batch_scheduler_enabled(true);
        }
        apply(std::move(command));
        return "";
    }

    std::string volume(const std::string& name, Args args) {
        cmd::Command command;
        *command.mutable_volume_change()->mutable_put() = volume_of(name, args);
        apply(std::move(command));
        return "";
    }

    std::string csi_volume(const std::string& name, Args args) {
        cmd::Command command;
        command.mutable_csi_change()->set_namespace_("default");
        command.mutable_csi_change()->set_id(name);
        *command.mutable_csi_change()->mutable_put() = csi_volume_of(name, args);
        apply(std::move(command));
        return "";
    }

    // What the nodes of the allocations of this name ask for their CSI volume. What is refused is said.
    std::string claim(const std::string& name, bool takes) {
        std::string out;
        for (const auto& record : named(name)) {
            cmd::Command command;
            auto& change = *command.mutable_csi_change();
            change.set_namespace_("default");
            change.set_id(record->alloc->volumes().at("v").id());
            auto& claim = *change.mutable_claim()->mutable_claim() =
                model::csi_claim_of(record->job->task_groups(0).volumes().at("v"));
            claim.set_alloc_id(record->alloc->id());
            claim.set_job_id(record->alloc->job_id());
            claim.set_node_id(record->alloc->node_id());
            change.mutable_claim()->mutable_attachment()->set_node_id(claim.node_id());
            if (!takes) change.mutable_release()->add_alloc_ids(record->alloc->id());
            Changes changes;
            if (const auto status = apply_command(state_, state_.index + 1, command, changes); !status)
                out += status.error().message() + "\n";
        }
        return out;
    }

    std::string upgrade() {
        cmd::Command command;
        command.mutable_feature_level()->set_level(model::kFeatureLevel);
        apply(std::move(command));
        return "";
    }

    // `pulled NODE [failed]` reports the result of the node's prefetches.
    std::string pulled(const std::string& node, const Args& args) {
        const auto requests = state_.prefetches.in(Prefetches::ByNode, node);
        for (const auto& request : requests) {
            cmd::Command command;
            auto& result = *command.mutable_prefetch_update()->mutable_result();
            result.set_alloc_id(Prefetches::key(*request));
            result.set_replacement_id(request->replacement().id());
            result.set_status(args.contains("failed") ? model::Prefetch::FAILED : model::Prefetch::READY);
            apply(std::move(command));
        }
        return requests.empty() ? "no prefetch\n" : "";
    }

    std::string nodes() {
        std::string out;
        state_.nodes.each([&](std::string_view id, const NodePtr& node) {
            out += fmt::format("{}: {}, {}{}; {}\n", id, node->status(), node->scheduling_eligibility(),
                               node->has_drain_strategy() ? ", draining" : "",
                               node->events().rbegin()->message());
        });
        return out;
    }

    // Attaches the quota to `namespace=`, or to the default namespace.
    std::string quota(const std::string& name, Args args) {
        cmd::Command command;
        *command.mutable_namespace_change()->add_quotas() = quota_of(name, args);
        auto& ns = *command.mutable_namespace_change()->add_namespaces();
        ns.set_name(args.contains("namespace") ? args["namespace"] : "default");
        ns.set_quota(name);
        if (args.contains("isolation")) ns.set_isolation(args["isolation"]);
        apply(std::move(command));
        return "";
    }

    std::string stop(const std::string& name) {
        cmd::Command command;
        command.mutable_job_deregister()->set_namespace_("default");
        command.mutable_job_deregister()->set_job_id(name);
        apply(std::move(command));
        return "";
    }

    std::vector<AllocPtr> named(const std::string& name) {
        std::vector<AllocPtr> out;
        const auto job = name.substr(0, name.find('.'));
        for (const auto& record : state_.job_allocs(namespace_of(job), job))
            if (record->alloc->name() == name && !model::client_terminal(*record->alloc))
                out.push_back(record);
        return out;
    }

    // What the client says of all that have the name; of the one on a node; of the canary, or of those that
    // are none.
    std::string client(const std::string& name, Args args) {
        cmd::Command command;
        const auto node = args.extract("on");
        const auto ending = args.extract("how");
        const bool canary = !args.extract("canary").empty(), old = !args.extract("old").empty();
        for (const auto& record : named(name)) {
            if (record->alloc->deployment_status().canary() ? old : canary) continue;
            if (node && node.mapped() != record->alloc->node_id()) continue;
            auto& update = *command.mutable_alloc_client_update()->add_allocs();
            update.set_id(record->alloc->id());
            const std::string status =
                args.contains("healthy") || args.contains("unhealthy") ? "running" : args.begin()->first;
            update.set_client_status(status);
            if (args.contains("healthy") || args.contains("unhealthy")) {
                update.mutable_deployment_status()->set_healthy(args.contains("healthy"));
                update.mutable_deployment_status()->set_timestamp(now_);
                update.set_deployment_id(record->alloc->deployment_id());
            }
            auto& task = (*update.mutable_task_states())["t"];
            const auto before = record->alloc->task_states().find("t");
            task.set_started_at(before == record->alloc->task_states().end() ? now_
                                                                             : before->second.started_at());
            task.set_finished_at(status == "running" ? 0 : now_);
            if (status == "running") task.set_state(status);
            if (ending) fill_ending(update, ending.mapped());
        }
        if (command.alloc_client_update().allocs().empty()) return "no such allocation\n";
        apply(std::move(command));
        return "";
    }

    std::string migrate(const std::string& name) {
        cmd::Command command;
        for (const auto& record : named(name))
            (*command.mutable_alloc_transition()->mutable_transitions())[record->alloc->id()].set_migrate(
                true);
        apply(std::move(command));
        return "";
    }

    std::string force(const std::string& name) {
        cmd::Command command;
        for (const auto& record : state_.job_allocs("default", name.substr(0, name.find('.'))))
            (*command.mutable_alloc_transition()->mutable_transitions())[record->alloc->id()]
                .set_force_reschedule(true);
        apply(std::move(command));
        return "";
    }

    std::string drain(const std::string& node) {
        cmd::Command command;
        auto& drain = *command.mutable_node_drain();
        drain.set_node_id(node);
        drain.mutable_strategy();
        for (const auto& record : state_.node_allocs(node)) drain.add_migrate(record->alloc->id());
        apply(std::move(command));
        return "";
    }

    std::string drained(const std::string& node) {
        cmd::Command command;
        command.mutable_node_drain()->set_node_id(node);
        command.mutable_node_drain()->set_completed(true);
        apply(std::move(command));
        return "";
    }

    std::string set_eligibility(const std::string& node, const std::string& eligibility) {
        cmd::Command command;
        command.mutable_node_eligibility()->set_node_id(node);
        command.mutable_node_eligibility()->set_eligibility(eligibility);
        apply(std::move(command));
        return "";
    }

    std::string forget(const std::string& node) {
        cmd::Command command;
        command.mutable_node_remove()->add_node_ids(node);
        apply(std::move(command));
        return "";
    }

    std::string decide(const std::string& verb, const std::string& job) {
        cmd::Command command;
        auto& update = *command.mutable_deployment_update()->mutable_update();
        update.set_deployment_id(state_.latest_deployment("default", job)->id());
        update.set_status(verb == "fail" ? "failed" : verb == "pause" ? "paused" : "running");
        apply(std::move(command));
        return "";
    }

    // What is refused is said.
    std::string promote(const std::string& job, Args args) {
        cmd::Command command;
        command.set_time(now_);
        auto& promotion = *command.mutable_deployment_promotion();
        promotion.set_deployment_id(state_.latest_deployment("default", job)->id());
        if (args.contains("group")) promotion.add_groups(args["group"]);
        Changes changes;
        const auto status = apply_command(state_, state_.index + 1, command, changes);
        return status ? "" : status.error().message() + "\n";
    }

    std::string deployment(const std::string& job) {
        const auto latest = state_.latest_deployment("default", job);
        std::string out = fmt::format("version {} {}: {}\n", latest->job_version(), latest->status(),
                                      latest->status_description());
        for (const auto& [name, group] : model::sorted(latest->task_groups()))
            out += fmt::format("{}: {} wanted, {} canaries{}, {} placed, {} healthy, {} unhealthy\n", name,
                               group.desired_total(), group.desired_canaries(),
                               group.promoted() ? " promoted" : "", group.placed_allocs(),
                               group.healthy_allocs(), group.unhealthy_allocs());
        return out;
    }

    // As the server does with evaluations that wait while a newer one of the job is processed.
    std::string cancel(const std::string& job) {
        cmd::Command command;
        for (const auto& eval : state_.job_evals("default", job))
            if (eval->status() == "pending") {
                auto& cancelled = *command.mutable_eval_upsert()->add_evals();
                cancelled = *eval;
                cancelled.set_status("canceled");
            }
        if (command.eval_upsert().evals().empty()) return "nothing is pending\n";
        apply(std::move(command));
        return "";
    }

    std::string collect_garbage() {
        cmd::Command command;
        *command.mutable_reap() = collectible(state_, {now_, now_, now_, now_, now_});
        apply(std::move(command));
        return "";
    }

    // `contended`: a plan before was refused. `while=JOB`: that one is evaluated after this plan was made, before it is
    // checked.
    std::string eval(const std::string& name, Args args) {
        const auto job = state_.job(namespace_of(name), name);
        cmd::Command command;
        auto& e = *command.mutable_eval_upsert()->add_evals();
        e.set_id(id("eval"));
        e.set_namespace_(namespace_of(name));
        e.set_job_id(name);
        e.set_type(job ? job->type() : "service");
        e.set_priority(job ? job->priority() : 50);
        e.set_status("pending");
        e.set_triggered_by(args.contains("trigger") ? args["trigger"] : "job-register");
        const std::string eval_id = e.id();
        apply(std::move(command));
        return process(eval_id, args.contains("contended"), args["while"]);
    }

    std::string unblock(const std::string& name) {
        for (const auto& eval : state_.job_evals(namespace_of(name), name))
            if (eval->status() == "blocked") return process(eval->id());
        return "nothing is blocked\n";
    }

    std::string process(const std::string& eval_id, bool contended = false, const std::string& meanwhile = "") {
        auto snapshot = std::make_shared<const State>(state_);
        std::vector<Scheduler> table(all_schedulers().begin(), all_schedulers().end());
        table.push_back({"throws", false, [](detail::Work&) { throw std::runtime_error("out of ideas"); }});
        auto decision =
            schedule({snapshot, snapshot->eval(eval_id), now_, 42 + state_.index, contended, INT_MAX, table});
        std::string out;
        if (!meanwhile.empty()) out += eval(meanwhile, {});
        auto checked = check_plan(state_, decision.plan);
        for (const auto& [node, reason] : checked.refused)
            out += fmt::format("refused {}: {}\n", node, reason);
        out += describe(state_, decision, now_);
        if (rejections_)
            for (auto& mark : rejections_->count(state_, checked, now_)) apply(std::move(mark));
        cmd::Command command;
        *command.mutable_plan() = checked.accepted;
        apply(std::move(command));
        return out;
    }

    std::string evals(const std::string& job) {
        auto all = state_.job_evals(namespace_of(job), job);
        std::ranges::sort(
            all, {}, [](const EvalPtr& eval) { return std::tuple(eval->create_index(), eval->status()); });
        std::string out;
        for (const auto& eval : all) out += fmt::format("{}: {}\n", eval->triggered_by(), eval->status());
        return out;
    }

    std::string allocs(const std::string& name) {
        std::vector<std::string> lines;
        for (const auto& record : state_.job_allocs(namespace_of(name), name))
            lines.push_back(fmt::format("{} v{} on {}: {}, {}", record->alloc->name(), record->job->version(),
                                        record->alloc->node_id(), record->alloc->desired_status(),
                                        record->alloc->client_status()));
        std::sort(lines.begin(), lines.end());
        const auto job = state_.job(namespace_of(name), name);
        lines.push_back(fmt::format("job {}", job ? job->status() : "gone"));
        return join(lines, "\n") + "\n";
    }

    // What the blocked evaluation says that nodes lack.
    std::string why(const std::string& job) {
        std::string out;
        for (const auto& eval : state_.job_evals("default", job)) {
            if (eval->status() != "blocked") continue;
            for (const auto& [group, metric] : model::sorted(eval->failed_tg_allocs()))
                out += shortages_text(metric);
        }
        return out.empty() ? "nothing is blocked\n" : out;
    }

    State state_;
    Queue queue_;
    std::optional<RejectionTracker> rejections_;
    std::map<std::string, std::string> namespaces_;  // of jobs
    int64_t now_ = 1000 * kHour;
    int ids_ = 0;
};

TEST(SchedulerGolden, StoriesReadAsWritten) {
    std::string file;
    std::unique_ptr<Story> story;
    drover::testing::run_golden_files("tests/golden/scheduler", [&](const auto& golden) {
        if (auto of = golden.place.substr(0, golden.place.rfind(':'));
            of != file) {  // each file begins with nothing
            file = of;
            story = std::make_unique<Story>();
        }
        return story->run(golden.command, golden.arguments);
    });
}

}  // namespace
}  // namespace drover::server
