// SPDX-License-Identifier: Apache-2.0
// Tests that a restore through the log replaces the state atomically, and that indexes never decrease. One
// FSM's records become commands for another, which restarts from its own snapshot after each step.
#include "server-lite/fsm/fsm.h"

#include <gtest/gtest.h>

#include <random>

#include "base/clock.h"
#include "proto/raft/command.pb.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/runs/runs.h"

namespace drover::server {
namespace {

class Replica {
 public:
    Status apply(const cmd::Command& command) {
        const auto bytes = command.SerializeAsString();
        const raft::Entry entry{++entry_, 1, bytes};
        return fsm_->apply({&entry, 1})[0];
    }
    // Simulates a crash and a restart from a snapshot.
    void restart() {
        std::deque<std::string> records;
        ASSERT_TRUE(fsm_->capture()([&](std::string_view record) -> Status {
            records.emplace_back(record);
            return {};
        }));
        auto store = std::make_unique<StateStore>();
        auto fsm = std::make_unique<Fsm>(*store);
        ASSERT_TRUE(fsm->restore([&]() -> Result<std::optional<std::string>> {
            if (records.empty()) return std::optional<std::string>();
            auto record = std::move(records.front());
            records.pop_front();
            return std::optional(std::move(record));
        }));
        fsm_ = std::move(fsm);
        store_ = std::move(store);
    }
    StatePtr state() const { return store_->snapshot(); }
    StateStore& store() { return *store_; }
    Fsm& fsm() { return *fsm_; }

 private:
    std::unique_ptr<StateStore> store_ = std::make_unique<StateStore>();
    std::unique_ptr<Fsm> fsm_ = std::make_unique<Fsm>(*store_);
    uint64_t entry_ = 0;
};

cmd::Command job(const std::string& id) {
    cmd::Command command;
    command.mutable_job_upsert()->set_versions_kept(3);
    auto& job = *command.mutable_job_upsert()->mutable_job();
    job.set_namespace_("default");
    job.set_id(id);
    job.add_task_groups()->set_name("g");
    return command;
}

cmd::Command allocation(const std::string& id, const std::string& job) {
    cmd::Command command;
    auto& plan = *command.mutable_plan();
    plan.set_namespace_("default");
    plan.set_job_id(job);
    auto& alloc = *plan.add_placements();
    alloc.set_id(id);
    alloc.set_namespace_("default");
    alloc.set_job_id(job);
    alloc.set_task_group("g");
    alloc.set_node_id("node");
    alloc.set_desired_status("run");
    alloc.set_client_status("running");
    return command;
}

TEST(RunMigration, RecordsARunThatEndedBeforeRunsWereStored) {
    Replica server;
    auto batch = job("old");
    batch.mutable_job_upsert()->mutable_job()->set_type("batch");
    batch.mutable_job_upsert()->mutable_job()->mutable_task_groups(0)->set_count(1);
    auto finished = allocation("a", "old");
    finished.mutable_plan()->mutable_placements(0)->set_name("old.g[0]");
    finished.mutable_plan()->mutable_placements(0)->set_client_status("complete");
    ASSERT_TRUE(server.apply(batch) && server.apply(finished));
    EXPECT_TRUE(server.state()->runs.empty());

    cmd::Command upgrade, collect;
    upgrade.mutable_feature_level()->set_level(4);
    collect.mutable_reap()->add_allocs("a");
    ASSERT_TRUE(server.apply(upgrade) && server.apply(collect));
    server.restart();
    const auto state = server.state();
    EXPECT_EQ(RunResults(state->summary("default", "old")->progress()).at("g", 0).outcome(), "succeeded");
    const auto record = latest_run_record(*state, "default", "old");
    ASSERT_TRUE(record);
    EXPECT_EQ(record->status(), "succeeded");
}

class FsmTest : public ::testing::Test {
 protected:
    // old_ gets a long history; new_ is almost empty.
    void SetUp() override {
        for (int i = 0; i < 50; ++i) ASSERT_TRUE(old_.apply(job(fmt::format("job{}", i % 5))));
        ASSERT_TRUE(old_.apply(allocation("a", "job1")));
        ASSERT_TRUE(old_.apply(allocation("b", "job2")));
        ASSERT_TRUE(write_state(*old_.state(), [&](std::string_view record) -> Status {
            records_.emplace_back(record);
            return {};
        }));
        ASSERT_TRUE(new_.apply(job("other")));
    }
    cmd::Command step(cmd::Restore::Step kind, uint64_t before) const {
        cmd::Command command;
        command.mutable_restore()->set_id("one");
        command.mutable_restore()->set_step(kind);
        command.mutable_restore()->set_before(before);
        return command;
    }
    cmd::Command chunk(size_t at) const {
        auto command = step(cmd::Restore::RECORDS, at);
        command.mutable_restore()->add_records(records_[at]);
        return command;
    }

    Replica old_, new_;
    std::vector<std::string> records_;
};

// Given any earlier list of a node's allocations, applying the changes since then must produce the current
// list, unless those changes are reported as unavailable.
TEST_F(FsmTest, NodeDeltasBringAnyEarlierListUpToDate) {
    using List = std::map<std::string, uint64_t>;
    std::mt19937 random(1);
    std::map<uint64_t, List> lists;
    int known = 0, unknown = 0;
    for (int turn = 0; turn < 300; ++turn) {
        const auto id = fmt::format("alloc{}", random() % 3);
        cmd::Command command;
        if (!new_.state()->alloc(id)) {
            command = allocation(id, "other");
        } else if (random() % 3 == 0) {
            command = allocation(id, "other");
            command.mutable_plan()->clear_placements();
            command.mutable_plan()->add_stops()->set_alloc_id(id);
        } else {
            command.mutable_reap()->add_allocs(id);
        }
        ASSERT_TRUE(new_.apply(command));
        if (turn > 100 && random() % 5 == 0) new_.restart();
        const auto state = new_.state();
        List now;
        for (const auto& record : state->node_allocs("node"))
            now[record->alloc->id()] = record->alloc->alloc_modify_index();
        lists[state->index] = now;
        for (auto [index, list] : lists) {
            const auto changed = state->usage_of("node").placed_after(index);
            ++(changed ? known : unknown);
            if (!changed) continue;
            for (const auto& one : *changed) {
                list.erase(one);
                if (now.contains(one)) list[one] = now[one];
            }
            ASSERT_EQ(list, now) << "from index " << index << " to " << state->index;
        }
    }
    EXPECT_GT(known, 1000);
    EXPECT_GT(unknown, 1000);
}

TEST_F(FsmTest, ARestoreTakesEffectAtItsLastChunk) {
    ASSERT_TRUE(new_.apply(step(cmd::Restore::BEGIN, 0)));
    for (size_t i = 0; i < records_.size(); ++i) {
        ASSERT_TRUE(new_.apply(chunk(i))) << i;
        new_.restart();
        ASSERT_TRUE(new_.state()->job("default", "other"));
        ASSERT_FALSE(new_.state()->alloc("a"));
    }
    ASSERT_TRUE(new_.apply(job("written meanwhile")));
    bool woken = false;
    new_.store().watch({watch::table(TableId::Nodes)}, [&] { woken = true; });
    int renewed = 0;
    new_.fsm().set_restored([&] { renewed += new_.state()->alloc("a") != nullptr; });
    auto last = step(cmd::Restore::END, records_.size());
    last.set_request_id("request");
    ASSERT_TRUE(new_.apply(last));
    EXPECT_TRUE(woken);
    EXPECT_EQ(renewed, 1);

    const auto restored = new_.state();
    EXPECT_FALSE(restored->job("default", "other"));
    EXPECT_FALSE(restored->job("default", "written meanwhile"));
    EXPECT_EQ(restored->jobs.size(), 5);
    EXPECT_EQ(restored->versions.size(), old_.state()->versions.size());
    EXPECT_EQ(restored->alloc("b")->job->id(), "job2");
    // The restore raises the allocation's modify index, so that its client fetches it again.
    EXPECT_EQ(restored->alloc("b")->alloc->alloc_modify_index(), restored->index);
    EXPECT_EQ(restored->usage_of("node").allocs, 2);
    EXPECT_GT(restored->index, old_.state()->index);
    EXPECT_EQ(restored->table(TableId::Nodes), restored->index);
    // A retried request is not applied twice.
    EXPECT_EQ(new_.apply(last).error().code(), Code::AlreadyExists);

    new_.restart();
    ASSERT_TRUE(new_.apply(job("later")));
    EXPECT_EQ(new_.state()->job("default", "later")->create_index(), restored->index + 2);
    EXPECT_TRUE(new_.state()->alloc("a"));
}

TEST_F(FsmTest, RejectsChunksOutOfOrderOrFromAnotherRestore) {
    EXPECT_EQ(new_.apply(chunk(0)).error().code(), Code::Aborted);
    ASSERT_TRUE(new_.apply(step(cmd::Restore::BEGIN, 0)));
    ASSERT_TRUE(new_.apply(chunk(0)));
    EXPECT_EQ(new_.apply(chunk(2)).error().code(), Code::Aborted);
    EXPECT_EQ(new_.apply(chunk(0)).error().code(), Code::Aborted);
    EXPECT_EQ(new_.apply(step(cmd::Restore::END, 2)).error().code(), Code::Aborted);
    auto other = step(cmd::Restore::BEGIN, 0);
    other.mutable_restore()->set_id("another");
    ASSERT_TRUE(new_.apply(other));
    EXPECT_EQ(new_.apply(chunk(1)).error().code(), Code::Aborted);
    EXPECT_TRUE(new_.state()->job("default", "other"));
}

TEST_F(FsmTest, RejectsLeaderDecisionsFromBeforeARestore) {
    ASSERT_TRUE(new_.apply(step(cmd::Restore::BEGIN, 0)));
    for (size_t i = 0; i < records_.size(); ++i) ASSERT_TRUE(new_.apply(chunk(i)));
    ASSERT_TRUE(new_.apply(step(cmd::Restore::END, records_.size())));
    auto decision = allocation("c", "job1");
    decision.set_decided_on(0);
    EXPECT_EQ(new_.apply(decision).error().code(), Code::Aborted);
    decision.set_decided_on(new_.state()->restored);
    EXPECT_TRUE(new_.apply(decision));
    EXPECT_TRUE(new_.apply(job("of a user")));
}

// An unreadable log entry is damaged or from a newer release. It cannot be skipped, because later entries may
// depend on it.
TEST(Fsm, StopsAtAnEntryThatItCannotRead) {
    StateStore store;
    Fsm fsm(store);
    cmd::Command named, other;
    named.set_cluster_id("first");
    other.set_cluster_id("second");
    const std::string good = named.SerializeAsString(), late = other.SerializeAsString();
    cmd::Command empty;
    empty.set_time(1);
    for (const std::string& bad : {std::string("\xff\xff"), empty.SerializeAsString()}) {
        const uint64_t index = store.snapshot()->index;
        const raft::Entry entries[] = {{index + 1, 1, good}, {index + 2, 1, bad}, {index + 3, 1, late}};
        const auto results = fsm.apply(entries);
        ASSERT_EQ(results.size(), 2u);
        EXPECT_TRUE(results[0]);
        EXPECT_FALSE(results[1]);
        EXPECT_EQ(store.snapshot()->index, index + 1);
        EXPECT_EQ(store.snapshot()->cluster_id, "first");
    }
}

// Each command is cached under the bytes of a different command, so the resulting job ID shows whether the
// FSM used the cache or parsed the bytes.
TEST(Fsm, UsesEachCachedProposalOnce) {
    Replica replica;
    auto& proposals = replica.fsm().proposals();
    const auto keep = [&](const std::string& id) {
        return proposals.keep(job(id).SerializeAsString(), std::make_shared<cmd::Command>(job("kept-" + id)));
    };
    const auto refused = keep("a"), overtaken = keep("b"), first = keep("c");
    EXPECT_TRUE(proposals.forget(refused));
    for (const char* id : {"c", "a", "b", "c", "d"}) ASSERT_TRUE(replica.apply(job(id)));
    std::vector<std::string> ids;
    replica.state()->jobs.each([&](std::string_view, const JobPtr& one) { ids.push_back(one->id()); });
    EXPECT_EQ(ids, (std::vector<std::string>{"a", "c", "d", "kept-b", "kept-c"}));
    for (const auto ticket : {overtaken, first}) {
        EXPECT_TRUE(proposals.forget(ticket));
        EXPECT_FALSE(proposals.forget(ticket));
    }
}

TEST(Placements, AlwaysKnowTheLastFewChanges) {
    Placements::Ptr last;
    for (uint64_t index = 1; index < 200; ++index) {
        last = Placements::after(last, index - 1, {std::to_string(index)});
        const uint64_t behind = std::min<uint64_t>(index, 8);
        ASSERT_EQ(last->ids_after(index - behind).value_or(std::set<std::string>()).size(), behind) << index;
        ASSERT_LE(last->length, Placements::kKept);
    }
}

TEST(Requests, AreDeduplicatedWithinTheRetryWindow) {
    State state;
    const auto ask = [&](const std::string& id, int64_t time) {
        cmd::Command command;
        command.set_time(time);
        command.set_request_id(id);
        command.mutable_eval_upsert()->add_evals()->set_id(fmt::format("{}-{}", id, time));
        Changes changes;
        return apply_command(state, state.index + 1, std::move(command), changes);
    };
    EXPECT_TRUE(ask("a", kMinute));
    EXPECT_EQ(ask("a", kMinute + 1).error().code(), Code::AlreadyExists);
    EXPECT_EQ(state.done_at("a"), 1u);
    EXPECT_EQ(state.evals.size(), 1u);
    EXPECT_TRUE(ask("b", 2 * kMinute + 1));
    EXPECT_EQ(state.done_at("a"), std::nullopt);
    EXPECT_EQ(state.done_at("b"), 3u);
}

}  // namespace
}  // namespace drover::server
