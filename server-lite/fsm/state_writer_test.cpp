// SPDX-License-Identifier: Apache-2.0
// Goal: a node's usage follows its allocations, and is written anew only when what they hold has changed:
// with many ports on the node each copy is dear. Of an allocation that is over nothing is lost.
#include "server-lite/fsm/state_writer.h"

#include <google/protobuf/util/message_differencer.h>
#include <gtest/gtest.h>

#include "server-lite/runs/runs.h"

namespace drover::server {
namespace {

class StateWriterTest : public ::testing::Test {
 protected:
    // One command with what the client says of these allocations.
    UsagePtr put(const std::vector<std::string>& ids, const std::string& client_status) {
        StateWriter writer(state_, ++state_.index, 1, changes_);
        for (const auto& id : ids) {
            model::Allocation alloc;
            alloc.set_id(id);
            alloc.set_node_id("n");
            alloc.set_client_status(client_status);
            auto& port = *alloc.mutable_allocated_resources()->mutable_shared()->add_ports();
            port.set_host_ip("192.0.2.1");
            port.set_value(8000 + id[0]);
            writer.put_alloc(alloc, nullptr);
        }
        writer.finish();
        return *state_.usage.find("n");
    }

    State state_;
    Changes changes_;
};

TEST_F(StateWriterTest, UsageIsWrittenWhenItChanges) {
    const auto placed = put({"a", "b"}, "pending");
    EXPECT_EQ(placed->allocs, 2);
    EXPECT_EQ(placed->ports.size(), 2u);
    EXPECT_EQ(put({"a", "b"}, "running"), placed) << "the same object";
    const auto one = put({"a"}, "complete");
    EXPECT_EQ(one->allocs, 1);
    EXPECT_EQ(one->ports.size(), 1u);
    EXPECT_EQ(put({"b"}, "complete")->ports.size(), 0u);
}

TEST_F(StateWriterTest, ANamespaceKeepsItsLatestTenThousandRunRecords) {
    StateWriter writer(state_, ++state_.index, 1, changes_);
    const auto record = [&](const std::string& ns, int number) {
        model::Run run;
        run.set_namespace_(ns);
        run.set_job_id(std::to_string(number));
        writer.put_run_record(run);
    };
    const auto has = [&](const std::string& ns, int number) {
        return latest_run_record(state_, ns, std::to_string(number)) != nullptr;
    };
    record("a", 1);
    record("c", 1);
    for (int number = 1; number <= 10'000; ++number) record("b", number);
    EXPECT_TRUE(has("b", 1));
    record("b", 10'001);
    EXPECT_FALSE(has("b", 1));
    EXPECT_TRUE(has("b", 2) && has("b", 10'001) && has("a", 1) && has("c", 1));
}

// `job stop -purge`, then `job run` before anything was stopped.
TEST_F(StateWriterTest, AJobCountsWhatItTakesOverFromAPurgedOne) {
    auto put_running = [&](JobPtr job) {
        StateWriter writer(state_, ++state_.index, 1, changes_);
        model::Allocation alloc;
        alloc.set_id("a");
        alloc.set_namespace_("default");
        alloc.set_job_id("web");
        alloc.set_task_group("g");
        alloc.set_client_status("running");
        writer.put_alloc(alloc, std::move(job));
        writer.finish();
    };
    model::Job job;
    job.set_namespace_("default");
    job.set_id("web");
    job.add_task_groups()->set_name("g");
    job.set_create_index(1);
    put_running(std::make_shared<const model::Job>(job));  // of the purged one
    StateWriter writer(state_, ++state_.index, 1, changes_);
    job.set_create_index(state_.index);
    writer.put_job(job, 6);
    writer.finish();
    EXPECT_EQ(state_.summary("default", "web")->summary().at("g").running(), 0);
    for (int again = 0; again < 2; ++again) {
        put_running(state_.job("default", "web"));
        EXPECT_EQ(state_.summary("default", "web")->summary().at("g").running(), 1);
    }
}

TEST(StateWriter, OfAnAllocationThatIsOverAllIsKept) {
    State state;
    Changes changes;
    model::Job job;
    job.set_id("j");
    StateWriter(state, ++state.index, 1, changes).put_job(job, 0);  // else it goes when it has ended
    model::Allocation alloc;
    alloc.set_id("a");
    alloc.set_job_id("j");
    alloc.set_eval_id("e");
    alloc.mutable_metrics()->set_nodes_evaluated(7);
    (*alloc.mutable_allocated_resources()->mutable_tasks())["t"].mutable_cpu()->set_cpu_shares(500);
    (*alloc.mutable_task_states())["t"].add_events()->set_type("Terminated");
    const auto written = [&](const char* status, const char* next) {
        alloc.set_client_status(status);
        alloc.set_next_allocation(next);
        StateWriter writer(state, ++state.index, 1, changes);
        writer.put_alloc(alloc, nullptr);
        writer.finish();
        const auto record = state.alloc("a");
        EXPECT_TRUE(google::protobuf::util::MessageDifferencer::Equals(record->alloc.whole(), alloc));
        EXPECT_EQ(alloc_stub(*record).task_states().at("t").events_size(), 1);
        return record;
    };
    const auto running = written("running", "");
    EXPECT_TRUE(running->alloc->has_allocated_resources() && !running->alloc->has_metrics());
    // The scheduler looks at when its tasks have failed.
    EXPECT_EQ(written("failed", "")->alloc->task_states_size(), 1);
    EXPECT_EQ(written("failed", "b")->alloc->task_states_size(), 0);
    const auto complete = written("complete", "");
    EXPECT_EQ(complete->alloc->eval_id(), "e");
    EXPECT_FALSE(complete->alloc->has_metrics());
    written("running", "");  // its node had been lost, and is back
}

}  // namespace
}  // namespace drover::server
