// SPDX-License-Identifier: Apache-2.0
// Pins what released feature levels do. Each test applies a fixed random log, and compares a digest of all
// states and views with a recorded one. If it differs, released logs no longer replay to the same state.
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <gtest/gtest.h>

#include <random>

#include "base/clock.h"
#include "base/hex.h"
#include "crypto/digest.h"
#include "model/endings.h"
#include "proto/raft/command.pb.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/fsm/apply_restore.h"
#include "server-lite/runs/runs.h"

namespace drover::server {
namespace {

class RandomRunLog {
 public:
    void set_level(uint32_t level) {
        cmd::Command command;
        command.mutable_feature_level()->set_level(level);
        apply(std::move(command));
    }

    // Applies the commands of many short-lived jobs, and returns the digest of everything so far.
    std::string play() {
        constexpr int kJobs = 150, kCommandsPerJob = 40;
        constexpr std::array kCommands = {
            &RandomRunLog::update,     &RandomRunLog::place,      &RandomRunLog::place,
            &RandomRunLog::report,     &RandomRunLog::report,     &RandomRunLog::report,
            &RandomRunLog::stop_alloc, &RandomRunLog::control,    &RandomRunLog::control,
            &RandomRunLog::deregister, &RandomRunLog::finish_eval};
        for (int job = 0; job < kJobs; ++job) {
            submit();
            for (int i = 0; i < kCommandsPerJob && current(); ++i)
                (this->*kCommands[pick(kCommands.size())])();
        }
        return hex(digest_).substr(0, 16);
    }

    size_t count_outcomes() const {
        std::set<std::string> seen;
        state_.runs.each([&](std::string_view, const RowPtr<Runs>& run) { seen.insert(run->status()); });
        return seen.size();
    }

 protected:
    size_t pick(size_t below) { return random_() % below; }
    int64_t pick_index() { return static_cast<int64_t>(pick(3)); }
    JobPtr current() const { return state_.job("default", id_); }
    AllocPtr pick_alloc() {
        const auto all = state_.job_allocs("default", id_);
        return all.empty() ? nullptr : all[pick(all.size())];
    }

    void submit() {
        id_ = fmt::format("job{}", index_);
        cmd::Command command;
        auto& job = *command.mutable_job_upsert()->mutable_job();
        job.set_namespace_("default");
        job.set_id(id_);
        auto& group = *job.add_task_groups();
        group.set_name("g");
        group.set_count(1 + pick_index());
        group.add_tasks()->set_name("t");
        enum Kind : uint8_t { SysBatch, Gang, Plain, Array };
        const size_t kind = std::min<size_t>(pick(6), Array);
        job.set_type(kind == SysBatch ? "sysbatch" : "batch");
        if (kind == Array) group.set_max_concurrent(2);
        if (kind == Gang) {
            group.set_gang("all");
            job.add_gangs()->set_name("all");
            job.mutable_gangs(0)->set_completion(pick(2) == 0 ? "leader" : "all");
        }
        apply(std::move(command));
    }

    void update() {
        cmd::Command command;
        auto& job = *command.mutable_job_upsert()->mutable_job() = *current();
        job.set_stop(false);
        auto& group = *job.mutable_task_groups(0);
        const size_t change = pick(4);
        if (change == 0) group.set_count(1 + pick_index());
        if (change == 1 && group.has_max_concurrent()) group.set_max_concurrent(1 + pick_index());
        if (change == 2) group.mutable_tasks(0)->set_user(fmt::format("user{}", pick(2)));
        apply(std::move(command));
    }

    cmd::Plan& plan_of(cmd::Command& command) const {
        auto& plan = *command.mutable_plan();
        plan.set_namespace_("default");
        plan.set_job_id(id_);
        plan.set_job_version(current()->version());
        return plan;
    }

    void place() {
        cmd::Command command;
        auto& alloc = *plan_of(command).add_placements();
        alloc.set_id(fmt::format("alloc{}", index_));
        alloc.set_namespace_("default");
        alloc.set_job_id(id_);
        alloc.set_task_group("g");
        alloc.set_name(fmt::format("{}.g[{}]", id_, current()->type() == "batch" ? pick_index() : 0));
        alloc.set_node_id(fmt::format("node{}", pick(2)));
        alloc.set_desired_status("run");
        alloc.set_client_status("running");
        apply(std::move(command));
    }

    void report() {
        for (const auto& record : state_.job_allocs("default", id_)) {
            if (record->brief.client_terminal || pick(3) == 0) continue;
            cmd::Command command;
            auto& update = *command.mutable_alloc_client_update()->add_allocs();
            update.set_id(std::string(record->brief.id));
            const bool failed = pick(3) == 0;
            update.set_client_status(failed ? "failed" : "complete");
            auto& task = (*update.mutable_task_states())["t"];
            task.set_state("dead");
            task.set_failed(failed);
            task.add_events()->set_type("Terminated");
            task.mutable_events(0)->set_exit_code(failed ? 1 + pick_index() : 0);
            apply(std::move(command));
        }
    }

    void stop_alloc() {
        constexpr std::array kReasons = {model::STOP_NOT_NEEDED, model::STOP_MIGRATING, model::STOP_DUPLICATE,
                                         model::STOP_INDEX_CANCELLED, model::STOP_GANG_TIMED_OUT};
        const auto record = pick_alloc();
        if (!record) return;
        cmd::Command command;
        auto& stop = *plan_of(command).add_stops();
        stop.set_alloc_id(std::string(record->brief.id));
        stop.set_desired_status(pick(4) == 0 ? "evict" : "stop");
        stop.set_reason(kReasons[pick(kReasons.size())]);
        stop.set_description(model::stop_description(stop.reason()));
        apply(std::move(command));
    }

    model::Evaluation completed_eval() const {
        model::Evaluation eval;
        eval.set_id(fmt::format("eval{}", index_));
        eval.set_namespace_("default");
        eval.set_job_id(id_);
        eval.set_status("complete");
        return eval;
    }

    void finish_eval() {
        cmd::Command command;
        auto& eval = *command.mutable_eval_upsert()->add_evals() = completed_eval();
        (*eval.mutable_queued_allocations())["g"] = static_cast<int32_t>(pick(2));
        apply(std::move(command));
    }

    void control() {
        using Control = cmd::RunControl;
        constexpr std::array kActions = {Control::HOLD, Control::RELEASE, Control::CANCEL, Control::RETRY,
                                         Control::RETRY};
        cmd::Command command;
        auto& change = *command.mutable_run_control();
        change.set_action(kActions[pick(kActions.size())]);
        *change.mutable_eval() = completed_eval();
        change.set_job_modify_index(current()->job_modify_index());
        change.set_group("g");
        change.set_all(pick(4) == 0);
        if (pick(2) == 0) change.add_indexes(pick_index());
        apply(std::move(command));
    }

    void deregister() {
        if (pick(2) == 0) return;
        cmd::Command command;
        auto& stop = *command.mutable_job_deregister();
        stop.set_namespace_("default");
        stop.set_job_id(id_);
        stop.set_purge(pick(10) == 0);
        *stop.mutable_eval() = completed_eval();
        apply(std::move(command));
    }

    void apply(cmd::Command command) {
        Changes changes;
        command.set_time(static_cast<int64_t>(++index_) * kSecond);
        digest_ += apply_command(state_, index_, std::move(command), changes) ? "applied" : "refused";
        if (const auto record = latest_run_record(state_, "default", id_)) add(*record);
        for (const auto& record : state_.job_allocs("default", id_)) {
            add(record->alloc.whole());
            digest_ += std::to_string(record->job->version());
        }
        if (const auto job = current()) {
            const auto summary = state_.summary("default", id_);
            add(*job);
            add(*summary);
            add(run_of(state_, *job, summary.get()));
            const auto every_other = [](const model::Allocation& alloc, const model::TaskGroup&) {
                return alloc.create_index() % 2 == 0;
            };
            add(run_of(state_, *job, summary.get(), {.details = true, .is_rescheduled = every_other}));
        }
        digest_ = crypto::sha256(digest_);
    }

    void add(const google::protobuf::Message& message) {
        google::protobuf::io::StringOutputStream stream(&digest_);
        google::protobuf::io::CodedOutputStream out(&stream);
        out.SetSerializationDeterministic(true);
        message.SerializeToCodedStream(&out);
    }

    State state_;
    uint64_t index_ = 0;
    std::mt19937 random_;
    std::string id_, digest_;
};

// Adds services, periodic launches, sticky volumes, failing nodes and restores.
class RandomClusterLog : RandomRunLog {
 public:
    std::string play_at(uint32_t level) {
        using Log = RandomClusterLog;
        using Step = void (Log::*)();
        constexpr int kClusters = 150, kCommandsPerCluster = 50;
        const std::vector<Step> steps = {&Log::update,
                                         &Log::place_with_volume,
                                         &Log::place_with_volume,
                                         &Log::place_with_volume,
                                         &Log::report,
                                         &Log::stop_alloc,
                                         &Log::stop_alloc,
                                         &Log::finish_eval,
                                         &Log::update_in_place,
                                         &Log::disconnect,
                                         &Log::request_transition,
                                         &Log::reconnect,
                                         &Log::change_node,
                                         &Log::deregister,
                                         &Log::purge,
                                         &Log::launch,
                                         &Log::save,
                                         &Log::restore};
        for (int cluster = 0; cluster < kClusters; ++cluster) {
            state_ = State();
            id_ = "job";
            set_level(level);
            add_nodes();
            register_job();
            save();
            for (int i = 0; i < kCommandsPerCluster; ++i) {
                (this->*(current() ? steps[pick(steps.size())] : &Log::register_job))();
                state_.volumes.each([&](std::string_view, const RowPtr<Volumes>& volume) { add(*volume); });
            }
        }
        return hex(crypto::sha256(digest_)).substr(0, 16);
    }

 private:
    static constexpr std::array kNodes = {"node0", "node1"};

    void add_nodes() {
        for (const std::string id : kNodes) {
            cmd::Command joins, creates;
            auto& node = *joins.mutable_node_upsert()->mutable_node();
            node.set_id(id);
            node.set_status("ready");
            (*node.mutable_attributes())["drover.feature_level"] = "3";
            apply(std::move(joins));
            auto& volume = *creates.mutable_volume_change()->mutable_put();
            volume.set_id("volume-" + id);
            volume.set_namespace_("default");
            volume.set_name("data");
            volume.set_node_id(id);
            apply(std::move(creates));
        }
    }

    model::Job random_job() {
        constexpr std::array kTypes = {"service", "service", "batch", "batch", "sysbatch"};
        model::Job job;
        job.set_namespace_("default");
        job.set_id(id_);
        job.set_type(kTypes[pick(kTypes.size())]);
        auto& group = *job.add_task_groups();
        group.set_name("g");
        group.set_count(2);
        group.add_tasks()->set_name("t");
        group.mutable_update()->set_max_parallel(1);
        if (job.type() == "batch" && pick(2) == 0) group.set_max_concurrent(1);
        if (pick(3) == 0) group.mutable_disconnect()->set_stop_on_client_after(kMinute);
        if (pick(3) == 0) group.mutable_disconnect()->set_replace(false);
        return job;
    }

    void register_job() {
        cmd::Command command;
        *command.mutable_job_upsert()->mutable_job() = random_job();
        apply(std::move(command));
    }

    void purge() {
        if (pick(3) != 0) return;
        cmd::Command command;
        command.mutable_job_deregister()->set_namespace_("default");
        command.mutable_job_deregister()->set_job_id(id_);
        command.mutable_job_deregister()->set_purge(true);
        apply(std::move(command));
    }

    // The following commands refer to the new child, if there is one.
    void launch() {
        if (!state_.job("default", "cron")) {
            if (pick(4) != 0) return;
            cmd::Command registers;
            registers.mutable_job_upsert()->set_is_launched(true);
            auto& parent = *registers.mutable_job_upsert()->mutable_job() = random_job();
            parent.set_id("cron");
            parent.mutable_periodic()->set_enabled(true);
            parent.mutable_periodic()->set_prohibit_overlap(true);
            apply(std::move(registers));
        }
        cmd::Command command;
        auto& due = *command.mutable_job_launch();
        *due.mutable_child() = random_job();
        due.mutable_child()->clear_id();
        due.mutable_child()->set_parent_id("cron");
        *due.mutable_last() = *state_.periodic_launches.get(job_key("default", "cron"));
        due.set_parent_modify_index(state_.job("default", "cron")->job_modify_index());
        due.set_child_at(static_cast<int64_t>(index_) * kSecond);
        *due.mutable_eval() = completed_eval();
        const auto child = fmt::format("cron/periodic-{}", index_);
        apply(std::move(command));
        add(*state_.periodic_launches.get(job_key("default", "cron")));
        if (state_.job("default", child)) id_ = child;
    }

    void place_with_volume() {
        cmd::Command command;
        auto& alloc = *plan_of(command).add_placements();
        alloc.set_id(fmt::format("alloc{}", index_));
        alloc.set_namespace_("default");
        alloc.set_job_id(id_);
        alloc.set_task_group("g");
        alloc.set_name(fmt::format("{}.g[{}]", id_, pick(2)));
        alloc.set_node_id(kNodes[pick(2)]);
        alloc.set_desired_status("run");
        alloc.set_client_status(pick(3) == 0 ? "pending" : "running");
        if (const auto previous = pick_alloc(); previous && pick(2) == 0)
            alloc.set_previous_allocation(std::string(previous->brief.id));
        if (pick(2) == 0) {
            auto& volume = (*alloc.mutable_volumes())["data"];
            volume.set_id("volume-" + alloc.node_id());
            volume.set_sticky(true);
        }
        apply(std::move(command));
    }

    void update_in_place() {
        const auto record = pick_alloc();
        if (!record) return;
        cmd::Command command;
        auto& alloc = *plan_of(command).add_updates() = record->alloc.whole();
        alloc.set_desired_status("run");
        apply(std::move(command));
    }

    void disconnect() {
        const auto record = pick_alloc();
        if (!record) return;
        set_node_status(std::string(record->brief.node_id), "disconnected");
        cmd::Command command;
        plan_of(command).add_disconnected(std::string(record->brief.id));
        auto& followup = *plan_of(command).add_followups();
        followup.set_alloc_id(std::string(record->brief.id));
        followup.set_eval_id("timeout");
        apply(std::move(command));
    }

    void reconnect() {
        const auto record = pick_alloc();
        if (!record || record->brief.client_terminal) return;
        cmd::Command command;
        auto& update = *command.mutable_alloc_client_update()->add_allocs();
        update.set_id(std::string(record->brief.id));
        update.set_client_status("running");
        apply(std::move(command));
    }

    void request_transition() {
        const auto record = pick_alloc();
        if (!record) return;
        cmd::Command command;
        auto& wanted =
            (*command.mutable_alloc_transition()->mutable_transitions())[std::string(record->brief.id)];
        wanted.set_force_stop(pick(2) == 0);
        if (pick(2) == 0) wanted.set_migrate(true);
        if (pick(2) == 0) wanted.set_template_restart_time(static_cast<int64_t>(index_));
        apply(std::move(command));
    }

    void set_node_status(const std::string& id, const std::string& status) {
        cmd::Command command;
        command.mutable_node_status()->set_node_id(id);
        command.mutable_node_status()->set_status(status);
        apply(std::move(command));
    }

    void change_node() {
        const std::string id = kNodes[pick(2)];
        set_node_status(id, pick(2) == 0 ? "down" : "ready");
    }

    void save() { saved_ = state_; }

    // If the servers have lost their state, only the nodes know what has happened since the snapshot.
    void restore() {
        const State latest = std::exchange(state_, saved_);
        state_.index = state_.restored = ++index_;
        reconcile_restored(state_, pick(2) == 0 ? State() : latest, saved_.index,
                           static_cast<int64_t>(index_) * kSecond);
        for (const std::string id : kNodes) {
            cmd::Command command;
            auto& inventory = *command.mutable_node_inventory();
            inventory.set_node_id(id);
            inventory.set_restore_index(state_.restored);
            for (const auto& record : latest.node_allocs(id)) {
                auto& held = *inventory.add_allocs();
                *held.mutable_alloc() = record->alloc.whole();
                held.set_job_modify_index(record->job->job_modify_index());
                held.set_job_submit_time(record->job->submit_time());
                if (model::client_terminal(held.alloc()))
                    held.mutable_alloc()->set_end_cause(model::END_STOPPED);
            }
            apply(std::move(command));
        }
    }

    State saved_;
};

TEST(LegacyRuns, Level2ReplaysAsRecorded) {
    RandomRunLog log;
    log.set_level(2);
    EXPECT_EQ(log.play(), "f551a8182f9a1c72");
}

TEST(LegacyRuns, Level3ReplaysAsRecorded) {
    RandomRunLog log;
    log.set_level(3);
    EXPECT_EQ(log.play(), "ea9d17b79a3aa3b1");
    EXPECT_GE(log.count_outcomes(), 5u);
}

TEST(ReleasedLevels, ClustersReplayAsRecorded) {
    EXPECT_EQ(RandomClusterLog().play_at(1), "9effe4c7324b7453");
    EXPECT_EQ(RandomClusterLog().play_at(3), "47c11dc128d8be96");
    EXPECT_EQ(RandomClusterLog().play_at(4), "f8d68d3b7ad64b73");
}

}  // namespace
}  // namespace drover::server
