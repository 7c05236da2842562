// SPDX-License-Identifier: Apache-2.0
// Where a requeued gang goes after a node's shutdown, and whether its members get their files.
#include <gtest/gtest.h>

#include <deque>

#include "model/interruption.h"
#include "model/status.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

enum class Ending : uint8_t { Shutdown, PowerLoss, Crash };

class GangShutdown : public ::testing::Test {
 protected:
    // Two ranks on four nodes, so that each could go elsewhere.
    GangShutdown() : server_(start()) {
        for (int i = 0; i < 4; ++i) {
            auto& client = clients_.emplace_back(server_->port());
            client.node.set_name(fmt::format("n{}", i));
            (*client.node.mutable_drivers())["raw_exec"] = client.node.drivers().at("mock");
            EXPECT_TRUE(client.register_node());
        }
        auto job = batch_job("j", 2);
        auto& group = *job.mutable_task_groups(0);
        group.set_gang("ring");
        group.set_requeue(true);
        group.set_max_run_duration(kHour);
        group.mutable_disconnect()->set_lost_after(kHour);
        group.mutable_disconnect()->set_wait_until_lost(true);
        group.add_constraints()->set_operand("distinct_hosts");
        group.mutable_restart_policy()->set_attempts(0);
        group.mutable_reschedule_policy()->set_attempts(0);
        group.mutable_reschedule_policy()->set_unlimited(false);
        group.mutable_tasks(0)->set_driver("raw_exec");
        group.mutable_tasks(0)->mutable_init();
        run(*server_, job);
        start_all();
        homes_ = {latest(0).node_id(), latest(1).node_id()};
    }

    model::AllocationListStub latest(int64_t rank) {
        model::AllocationListStub found;
        for (const auto& alloc : allocs_of(*server_, "j"))
            if (model::alloc_index(alloc.name()) == rank && alloc.create_index() > found.create_index())
                found = alloc;
        return found;
    }
    const model::Node& node_of(const model::AllocationListStub& alloc) const {
        return std::ranges::find(clients_, alloc.node_id(), [](const auto& one) { return one.node.id(); })
            ->node;
    }
    model::Allocation fetch(const model::AllocationListStub& alloc) {
        AllocGetManyRequest request;
        request.mutable_query()->set_auth_token(node_of(alloc).secret_id());
        request.add_alloc_ids(alloc.id());
        return ask<AllocGetManyResponse>(server_->port(), "Alloc.GetMany", request).allocs(0);
    }
    model::Handover handover(const model::AllocationListStub& alloc) { return fetch(alloc).handover(); }

    void add_report(const model::AllocationListStub& alloc, std::string_view status, model::TaskState task) {
        auto& request = reports_.emplace_back();
        request.set_node_id(alloc.node_id());
        request.set_secret_id(node_of(alloc).secret_id());
        auto& update = *request.add_allocs();
        update.set_id(alloc.id());
        update.set_client_status(std::string(status));
        task.set_started_at(runtime().unix_now());
        (*update.mutable_task_states())["t"] = std::move(task);
    }
    void send_reports() {
        for (const auto& request : std::exchange(reports_, {}))
            ASSERT_TRUE(call_rpc<NodeUpdateAllocsResponse>(server_->port(), "Node.UpdateAllocs", request));
    }
    // Ends the stopped allocations, and starts the new ones.
    void start_all() {
        for (const auto& alloc : allocs_of(*server_, "j")) {
            const bool stops = alloc.desired_status() != model::kAllocDesiredRun;
            if (alloc.client_status() != (stops ? model::kAllocClientRunning : model::kAllocClientPending))
                continue;
            model::TaskState task;
            task.set_state(stops ? "dead" : "running");
            add_report(alloc, stops ? model::kAllocClientComplete : model::kAllocClientRunning, task);
        }
        send_reports();
    }
    void end(int64_t rank, Ending ending) {
        model::TaskState task;
        task.set_state("dead");
        task.set_failed(true);
        task.set_finished_at(runtime().unix_now());
        auto& details = *task.add_events()->mutable_details();
        if (ending != Ending::Crash) details[std::string(model::kInterruptedDetail)] = "true";
        if (ending == Ending::Shutdown) details[std::string(model::kShutdownDetail)] = "true";
        add_report(latest(rank), model::kAllocClientFailed, task);
        send_reports();
    }
    void begin_shutdown(int64_t rank) {
        model::TaskState task;
        task.set_state("running");
        (*task.add_events()->mutable_details())[std::string(model::kShutdownDetail)] = "true";
        add_report(latest(rank), model::kAllocClientRunning, task);
        send_reports();
    }
    void exclude(const model::Node& node) {
        NodeUpdateEligibilityRequest request;
        request.set_node_id(node.id());
        request.set_eligibility("ineligible");
        ASSERT_TRUE(call_rpc<NodeUpdateResponse>(server_->port(), "Node.UpdateEligibility", request));
    }

    // Describes each rank's newest allocation.
    std::string ranks() {
        std::vector<std::string> out;
        for (const size_t rank : {0U, 1U}) {
            const auto alloc = latest(static_cast<int64_t>(rank));
            if (alloc.client_status() != model::kAllocClientPending)
                out.push_back(alloc.client_status());
            else if (handover(alloc).resumes())
                out.emplace_back(alloc.node_id() == homes_.at(rank) ? "resumes" : "resumes elsewhere");
            else
                out.emplace_back("starts empty");
        }
        return join(out, ", ");
    }

    std::unique_ptr<Server> server_;
    std::deque<FakeClient> clients_;
    std::vector<std::string> homes_;  // the first node of each rank
    std::vector<NodeUpdateAllocsRequest> reports_;
};

TEST_F(GangShutdown, AWorkerWaitsForItsNodeAlthoughOthersAreFree) {
    const auto first = latest(1);
    end(1, Ending::Shutdown);
    EXPECT_EQ(ranks(), "running, resumes");
    EXPECT_TRUE(handover(first).keep_disk());
    start_all();
    EXPECT_FALSE(handover(first).keep_disk());
}

TEST_F(GangShutdown, ANodeThatReturnsLateLearnsWhenItsMemberWasPlaced) {
    end(1, Ending::Shutdown);
    advance(10 * kMinute);
    ASSERT_EQ(latest(1).client_status(), model::kAllocClientUnknown);
    EXPECT_EQ(handover(latest(1)).age_ns() / kMinute, 10);
}

TEST_F(GangShutdown, WaitingForTheNodeDoesNotUseUpTheTimeLimit) {
    advance(10 * kSecond);
    end(1, Ending::Shutdown);
    const int64_t node_is_lost_at = latest(1).create_time() + kHour;
    for (const int64_t rank : {0, 1})
        EXPECT_EQ(fetch(latest(rank)).gang().deadline(), node_is_lost_at + kHour) << rank;
}

TEST_F(GangShutdown, AGangThatStartsEmptyHasANewTimeLimit) {
    advance(10 * kSecond);
    exclude(node_of(latest(0)));
    end(0, Ending::Shutdown);
    for (const int64_t rank : {0, 1})
        EXPECT_EQ(fetch(latest(rank)).gang().deadline(), latest(0).create_time() + kHour) << rank;
}

TEST_F(GangShutdown, AllRanksResumeWithTheLeader) {
    end(0, Ending::Shutdown);
    EXPECT_EQ(ranks(), "resumes, resumes");
}

TEST_F(GangShutdown, AllRanksResumeWhenTheirNodesShutDownInTurn) {
    end(1, Ending::Shutdown);
    end(0, Ending::Shutdown);
    EXPECT_EQ(ranks(), "resumes, resumes");
}

TEST_F(GangShutdown, ARankThatMissesItsPeerUsesNoAttempt) {
    end(1, Ending::Shutdown);
    end(0, Ending::Crash);
    EXPECT_EQ(ranks(), "resumes, resumes");
}

TEST_F(GangShutdown, ARankMayFailAfterItsPeerHasResumed) {
    end(1, Ending::Shutdown);
    start_all();
    advance(kSecond);
    end(0, Ending::Crash);
    EXPECT_EQ(ranks(), "resumes, resumes");
}

TEST_F(GangShutdown, ARankThatRestartsBeforeItsPeerIsBackUsesNoAttempt) {
    end(0, Ending::Shutdown);
    for (int i = 0; i < 2; ++i) {
        end(1, Ending::Crash);
        ASSERT_EQ(ranks(), "resumes, resumes") << i;
    }
}

TEST_F(GangShutdown, APowerLossAfterAResumptionKeepsNoFiles) {
    end(1, Ending::Shutdown);
    start_all();
    advance(kSecond);
    end(0, Ending::PowerLoss);
    EXPECT_EQ(ranks(), "starts empty, starts empty");
}

TEST_F(GangShutdown, ARankMayFailBeforeThePeerThatIsShutDownHasExited) {
    for (const int64_t rank : {0, 1}) {
        begin_shutdown(rank);
        end(1 - rank, Ending::Crash);
        EXPECT_EQ(ranks(), rank == 0 ? "running, failed" : "failed, running");
        end(rank, Ending::Shutdown);
        EXPECT_EQ(ranks(), "resumes, resumes");
        start_all();
    }
}

TEST_F(GangShutdown, NoRankResumesIfOneHasToMove) {
    exclude(node_of(latest(0)));
    end(0, Ending::Shutdown);
    EXPECT_EQ(ranks(), "starts empty, starts empty");
}

TEST_F(GangShutdown, OnlyTheRequeueAfterTheShutdownKeepsTheFiles) {
    end(0, Ending::Shutdown);
    start_all();
    end(0, Ending::PowerLoss);
    EXPECT_EQ(ranks(), "starts empty, starts empty");
}

TEST_F(GangShutdown, ShutdownsAreNotCountedLikeDeviceFaults) {
    for (int i = 0; i < 8; ++i) {
        end(0, Ending::Shutdown);
        ASSERT_EQ(ranks(), "resumes, resumes") << i;
        start_all();
    }
    end(0, Ending::Crash);
    ASSERT_EQ(ranks(), "resumes, resumes") << "the last shutdown excuses one restart";
    start_all();
    end(0, Ending::Crash);
    EXPECT_EQ(ranks(), "failed, running");
}

}  // namespace
}  // namespace drover::server
