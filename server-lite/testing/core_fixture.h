// SPDX-License-Identifier: Apache-2.0
// A fixture for leader tests: a Core without a network, one node, one job, and commands that tests can apply
// in any order. Time is simulated unless a subclass passes system_runtime().
#pragma once
#include <gtest/gtest.h>

#include <future>

#include "model/canonicalize.h"
#include "model/status.h"
#include "server-lite/core.h"
#include "server-lite/leader/leader.h"
#include "server-lite/log/open_log.h"
#include "server-lite/replica/new_evals.h"
#include "server-lite/testing/faulty_log.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {

class CoreTest : public ::testing::Test {
 protected:
    explicit CoreTest(Runtime& runtime = testing::simulation())
        : runtime_(runtime), node_(testing::node()), job_(testing::service_job("web", 1)) {
        model::canonicalize(job_, {});
    }

    void start(ServerOptions options = testing::options()) {
        options.runtime = &runtime_;
        core_ = std::make_unique<Core>(std::move(options));
        auto opened = open_log(core_->options, runtime_, core_->fsm);
        ASSERT_TRUE(opened) << opened.error().message();
        auto log = std::make_unique<raft::FaultyLog>(std::move(*opened));
        log_ = log.get();
        ASSERT_TRUE(core_->start(std::move(log)));
        if (testing::active_simulation) testing::run_until_idle();
    }
    // Simulates a full disk for the first command that matches `refused`.
    void refuse(std::function<bool(const cmd::Command&)> refused) {
        log_->refuse([refused = std::move(refused)](std::string_view bytes) {
            cmd::Command command;
            EXPECT_TRUE(command.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
            return refused(command);
        });
    }
    void run_due_timers() {
        std::promise<void> passed;
        core_->replica.timers.schedule(runtime_.mono_now(), [&] { passed.set_value(); });
        testing::await(passed.get_future());
    }
    // Proposes the command. Returns once it is applied but before the leader has reacted to it, so that the
    // test's next step can race with the leader.
    uint64_t put(cmd::Command command) {
        std::promise<Result<uint64_t>> promise;
        core_->replica.propose(std::move(command),
                               [&](Result<uint64_t> index) { promise.set_value(std::move(index)); });
        auto index = testing::await(promise.get_future());
        EXPECT_TRUE(index) << index.error().message();
        return index ? *index : 0;
    }
    void evaluate() {
        cmd::Command command;
        *command.mutable_eval_upsert()->add_evals() =
            new_eval(core_->runtime, job_, model::kTriggerJobRegister);
        put(std::move(command));
    }
    // Returns true if the job's evaluation is blocked and is not about to be processed.
    bool is_blocked() const {
        const auto stats = core_->term()->evaluations.broker.stats();
        return core_->term()->evaluations.blocked.size() == 1 &&
               !core_->term()->evaluations.blocked.has_room() && stats.ready + stats.unacked == 0;
    }
    uint64_t job_create_index() const {
        return core_->store.snapshot()->job(job_.namespace_(), job_.id())->create_index();
    }
    size_t placed() const { return core_->store.snapshot()->job_allocs(job_.namespace_(), job_.id()).size(); }
    AllocPtr alloc() const { return core_->store.snapshot()->alloc(alloc_id_); }
    bool lost() const { return alloc()->alloc->client_status() == model::kAllocClientLost; }

    // The functions below build log commands. None of those commands creates an evaluation.
    cmd::Command register_job_command() const {
        cmd::Command command;
        *command.mutable_job_upsert()->mutable_job() = job_;
        return command;
    }
    cmd::Command register_node_command() const {
        cmd::Command command;
        *command.mutable_node_upsert()->mutable_node() = node_;
        command.mutable_node_upsert()->mutable_node()->set_scheduling_eligibility("eligible");
        return command;
    }
    cmd::Command placement() const {
        cmd::Command command;
        auto& plan = *command.mutable_plan();
        plan.set_namespace_(job_.namespace_());
        plan.set_job_id(job_.id());
        auto& placed = *plan.add_placements();
        placed.set_id(alloc_id_);
        placed.set_namespace_(job_.namespace_());
        placed.set_job_id(job_.id());
        placed.set_task_group("g");
        placed.set_name("web.g[0]");
        placed.set_node_id(node_.id());
        placed.set_desired_status("run");
        placed.set_client_status("pending");
        return command;
    }
    // Like placement(), but as part of deployment "d".
    cmd::Command rollout() const {
        auto command = placement();
        auto& deployment = *command.mutable_plan()->mutable_deployment();
        deployment.set_id("d");
        deployment.set_namespace_(job_.namespace_());
        deployment.set_job_id(job_.id());
        deployment.set_status("running");
        (*deployment.mutable_task_groups())["g"].set_desired_total(1);
        return command;
    }
    std::string deployment_status() const { return core_->store.snapshot()->deployment("d")->status(); }
    cmd::Command node_down_command() const {
        cmd::Command command;
        command.mutable_node_status()->set_node_id(node_.id());
        command.mutable_node_status()->set_status("down");
        return command;
    }
    cmd::Command remove_node_command() const {
        cmd::Command command;
        command.mutable_node_remove()->add_node_ids(node_.id());
        return command;
    }
    cmd::Command drain_command() const {
        cmd::Command command;
        command.mutable_node_drain()->set_node_id(node_.id());
        command.mutable_node_drain()->mutable_strategy()->set_started_at(1);
        return command;
    }

    Runtime& runtime_;
    const std::string alloc_id_ = runtime_.new_uuid();
    model::Node node_;
    model::Job job_;
    std::unique_ptr<Core> core_;
    raft::FaultyLog* log_ = nullptr;  // owned by core_
};

}  // namespace drover::server
