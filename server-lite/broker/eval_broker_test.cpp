// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/eval_broker.h"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "server-lite/broker/blocked_evals.h"

namespace drover::server {
namespace {

const std::vector<std::string> kTypes = {"service", "batch"};

EvalPtr eval(std::string id, std::string job, int64_t priority = 50, uint64_t index = 1) {
    model::Evaluation e;
    e.set_id(std::move(id));
    e.set_job_id(std::move(job));
    e.set_namespace_("default");
    e.set_type("service");
    e.set_priority(priority);
    e.set_status("pending");
    e.set_create_index(index);
    e.set_modify_index(index);
    return std::make_shared<const model::Evaluation>(std::move(e));
}

struct Broker : ::testing::Test {
    Broker() { broker.set_enabled(true); }
    std::string take() {
        auto delivery = broker.try_dequeue(kTypes, now);
        if (!delivery) return "";
        token = delivery->token;
        return delivery->eval->id();
    }
    Now now{kHour, 1000 * kHour};
    int told = 0;
    EvalBroker broker{{}, [this] { ++told; }};
    uint64_t token = 0;
};

TEST_F(Broker, GivesTheMostUrgentFirstAndTheOldestAmongEquals) {
    broker.enqueue(eval("old", "a", 50, 1), now);
    broker.enqueue(eval("urgent", "b", 80, 9), now);
    broker.enqueue(eval("young", "c", 50, 5), now);
    EXPECT_EQ(take(), "urgent");
    EXPECT_EQ(take(), "old");
    EXPECT_EQ(take(), "young");
    EXPECT_EQ(take(), "");
}

TEST_F(Broker, OffersFreedCapacityToOnePriorityAtATime) {
    for (const auto& [id, priority] : {std::pair("high", 80), {"peer", 80}, {"low", 50}}) {
        auto unblocked = std::make_shared<model::Evaluation>(*eval(id, id, priority));
        unblocked->set_status("blocked");
        broker.enqueue(unblocked, now);
    }
    EXPECT_EQ(take(), "high");
    const auto first = token;
    EXPECT_EQ(take(), "peer");
    ASSERT_TRUE(broker.ack("peer", token, now));
    EXPECT_EQ(take(), "");
    ASSERT_TRUE(broker.ack("high", first, now));
    EXPECT_EQ(take(), "low");
}

TEST(EarlyRelease, FavoursHigherPrioritiesOnlyAFewTimesASecond) {
    BlockedEvals blocked([](const std::vector<EvalPtr>&) {}, nullptr);
    blocked.set_enabled(true);
    const auto overtakes = [&](int64_t priority, int64_t now) {
        blocked.block(eval("high", "a", 80));
        return blocked.release_above(priority, now);
    };
    EXPECT_FALSE(overtakes(50, 0));
    blocked.unblock("class", 5);
    EXPECT_FALSE(overtakes(80, 0));
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(overtakes(50, i));
    EXPECT_EQ(blocked.size(), 0u);
    EXPECT_FALSE(overtakes(50, 3));
    EXPECT_TRUE(overtakes(50, kSecond));
}

// Else they would always be first, and what is new would wait as long as something ends now and then.
TEST_F(Broker, PutsWhatWaitedForRoomBehindWhatCameSinceItWasLookedAt) {
    model::Evaluation waited = *eval("waited", "a", 50, 1);
    waited.set_snapshot_index(7);
    broker.enqueue(std::make_shared<const model::Evaluation>(std::move(waited)), now);
    broker.enqueue(eval("new", "b", 50, 5), now);
    broker.enqueue(eval("newer", "c", 50, 9), now);
    EXPECT_EQ(take(), "new");
    EXPECT_EQ(take(), "waited");
    EXPECT_EQ(take(), "newer");
}

TEST_F(Broker, GivesNothingOnceItIsStopped) {
    broker.enqueue(eval("late", "a"), now);
    broker.stop();
    EXPECT_EQ(take(), "");
    EXPECT_FALSE(broker.dequeue({.types = kTypes}));
}

TEST_F(Broker, ReleaseKeepsTheQueuePositionAndNeverFailsAnEvaluation) {
    broker.enqueue(eval("first", "a", 50, 1), now);
    broker.enqueue(eval("second", "b", 50, 2), now);
    for (int i = 0; i < 5; ++i) {
        ASSERT_EQ(take(), "first");
        broker.release("first", token, now);
        EXPECT_FALSE(broker.outstanding("first", token));
    }
    ASSERT_EQ(take(), "first");
    broker.nack("first", token, now);
    EXPECT_TRUE(broker.take_failed().empty());
}

TEST_F(Broker, RunsOneOfAJobAtATimeAndDropsAllButTheBestOfTheRest) {
    broker.enqueue(eval("first", "a", 50, 1), now);
    EXPECT_EQ(take(), "first");
    const auto first_token = token;
    broker.enqueue(eval("second", "a", 50, 2), now);
    broker.enqueue(eval("third", "a", 50, 3), now);
    broker.enqueue(eval("urgent-old", "a", 60, 1), now);
    EXPECT_EQ(take(), "") << "the job is being worked on";
    EXPECT_FALSE(broker.ack("first", first_token + 100, now)) << "another worker's token";
    EXPECT_TRUE(broker.ack("first", first_token, now));
    EXPECT_EQ(take(), "urgent-old");
    auto dropped = broker.take_cancelable();
    ASSERT_EQ(dropped.size(), 2u);
    EXPECT_GT(told, 0);
    EXPECT_TRUE(broker.ack("urgent-old", token, now));
    EXPECT_EQ(take(), "");
}

TEST_F(Broker, DeliversAgainLaterAndGivesUpInTheEnd) {
    broker.enqueue(eval("e", "a"), now);
    EXPECT_EQ(take(), "e");
    EXPECT_TRUE(broker.nack("e", token, now));
    EXPECT_EQ(take(), "");
    now.mono += kSecond;
    broker.tick(now);
    EXPECT_EQ(take(), "e");
    EXPECT_TRUE(broker.nack("e", token, now));
    now.mono += kSecond;
    broker.tick(now);
    EXPECT_EQ(take(), "") << "the second time it waits longer";
    now.mono += 19 * kSecond;
    broker.tick(now);
    EXPECT_EQ(take(), "e");
    EXPECT_TRUE(broker.nack("e", token, now));
    auto failed = broker.take_failed();
    ASSERT_EQ(failed.size(), 1u);
    EXPECT_EQ(failed[0]->id(), "e");
    // The job is free for others.
    broker.enqueue(eval("next", "a"), now);
    EXPECT_EQ(take(), "next");
}

TEST_F(Broker, TakesAnEvaluationBackWhenItsWorkerIsSilent) {
    broker.enqueue(eval("e", "a"), now);
    EXPECT_EQ(take(), "e");
    const auto lost = token;
    now.mono += 59 * kSecond;
    EXPECT_TRUE(broker.extend("e", lost, now));
    now.mono += 59 * kSecond;
    broker.tick(now);
    EXPECT_TRUE(broker.outstanding("e", lost));
    now.mono += 2 * kSecond;
    broker.tick(now);
    EXPECT_FALSE(broker.outstanding("e", lost));
    now.mono += kSecond;
    broker.tick(now);
    EXPECT_EQ(take(), "e");
    EXPECT_FALSE(broker.ack("e", lost, now)) << "the silent worker came back too late";
}

TEST_F(Broker, LeavesAnEvaluationToAWorkerThatWaitsForOthers) {
    broker.enqueue(eval("e", "a"), now);
    EXPECT_EQ(take(), "e");
    EXPECT_TRUE(broker.pause("e", token));
    now.mono += kHour;
    EXPECT_EQ(broker.tick(now), INT64_MAX);
    EXPECT_TRUE(broker.outstanding("e", token));
    told = 0;
    EXPECT_TRUE(broker.extend("e", token, now));
    EXPECT_EQ(told, 1) << "the timer has to know of the new deadline";
    now.mono += 60 * kSecond;
    broker.tick(now);
    EXPECT_FALSE(broker.outstanding("e", token));
    EXPECT_FALSE(broker.pause("e", token));
}

TEST_F(Broker, WaitsUntilItsTime) {
    auto later = *eval("later", "a");
    later.set_wait_until(now.unix + 10 * kSecond);
    broker.enqueue(std::make_shared<const model::Evaluation>(later), now);
    EXPECT_EQ(broker.tick(now), now.mono + 10 * kSecond);
    EXPECT_EQ(take(), "");
    now.mono += 10 * kSecond;
    broker.tick(now);
    EXPECT_EQ(take(), "later");
}

TEST_F(Broker, PutsBackWhatWasEnqueuedWhileItWasOut) {
    broker.enqueue(eval("e", "a"), now);
    EXPECT_EQ(take(), "e");
    broker.enqueue(eval("e", "a", 50, 7), now);
    EXPECT_EQ(take(), "");
    EXPECT_TRUE(broker.ack("e", token, now));
    EXPECT_EQ(take(), "e");
}

TEST_F(Broker, ForgetsEverythingWhenDisabled) {
    broker.enqueue(eval("e", "a"), now);
    broker.set_enabled(false);
    broker.enqueue(eval("f", "b"), now);
    broker.set_enabled(true);
    EXPECT_EQ(take(), "");
}

struct Blocked : ::testing::Test {
    Blocked() { blocked.set_enabled(true); }
    EvalPtr waiting(std::string id, std::string job, uint64_t snapshot, std::map<std::string, bool> classes,
                    bool escaped = false) {
        auto e = *eval(std::move(id), std::move(job));
        e.set_status("blocked");
        e.set_snapshot_index(snapshot);
        e.set_escaped_computed_class(escaped);
        for (const auto& [name, ok] : classes) (*e.mutable_class_eligibility())[name] = ok;
        return std::make_shared<const model::Evaluation>(std::move(e));
    }
    std::vector<std::string> out;
    BlockedEvals blocked{[this](std::vector<EvalPtr> evals) {
                             for (auto& e : evals) out.push_back(e->id());
                         },
                         nullptr};
};

TEST_F(Blocked, ReleasesWhatTheClassMayHelp) {
    blocked.block(waiting("yes", "a", 10, {{"c1", true}}));
    blocked.block(waiting("no", "b", 10, {{"c1", false}}));
    blocked.block(waiting("unseen", "c", 10, {{"c2", false}}));
    blocked.block(waiting("escaped", "d", 10, {{"c1", false}}, true));
    blocked.unblock("c1", 11);
    EXPECT_TRUE(blocked.has_room());
    blocked.release();
    EXPECT_FALSE(blocked.has_room());
    std::sort(out.begin(), out.end());
    EXPECT_EQ(out, (std::vector<std::string>{"escaped", "unseen", "yes"}));
    EXPECT_EQ(blocked.size(), 1u);
}

TEST_F(Blocked, KnowsRoomThatHelpsNobody) {
    blocked.block(waiting("old", "a", 10, {{"c1", true}}));
    blocked.block(waiting("new", "a", 11, {{"c1", false}}));
    blocked.unblock("c1", 12);
    EXPECT_FALSE(blocked.has_room());
    blocked.block(waiting("other", "b", 11, {{"c2", false}}));
    EXPECT_TRUE(blocked.has_room()) << "it came while the scheduler looked";
    blocked.untrack({"default", "b"});
    EXPECT_FALSE(blocked.has_room());
    blocked.unblock("c2", 13);
    EXPECT_TRUE(blocked.has_room());
}

// With thousands that wait, each log entry would cost as much as all of them. Method: what waits lies in
// memory that cannot be read, so that a look at it ends the process.
TEST_F(Blocked, WhatAnEntryDoesNotHelpIsNotLookedAt) {
    const size_t size = (sizeof(model::Evaluation) / 4096 + 1) * 4096;
    void* memory = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ASSERT_NE(memory, MAP_FAILED);
    blocked.block(
        {new (memory) model::Evaluation(*waiting("a", "a", 10, {{"c1", false}})), [size](auto* eval) {
             std::destroy_at(eval);
             ::munmap(eval, size);
         }});
    GTEST_FLAG_SET(death_test_style, "threadsafe");  // re-executes, since earlier tests may have left threads
    EXPECT_EXIT(
        {
            ::mprotect(memory, size, PROT_NONE);
            bool room = blocked.has_room();
            blocked.unblock("c1", 11);
            room |= blocked.has_room();
            ::_exit(room ? 1 : 0);
        },
        ::testing::ExitedWithCode(0), "");
}

TEST_F(Blocked, AQuotaHelpsWhoWaitsForIt) {
    const auto for_quota = [&](const std::string& id, const std::string& quota) {
        auto eval = *waiting(id, id, 10, {{"c1", true}});
        eval.set_quota_limit_reached(quota);
        (*eval.mutable_failed_tg_allocs())["g"].add_quota_exhausted("cpu of quota " + quota);
        return eval;
    };
    blocked.block(std::make_shared<const model::Evaluation>(for_quota("a", "small")));
    blocked.block(std::make_shared<const model::Evaluation>(for_quota("b", "large")));
    blocked.unblock("c1", 11);
    EXPECT_FALSE(blocked.has_room()) << "there are nodes for it already";
    blocked.unblock_quota("other", 12);
    EXPECT_FALSE(blocked.has_room());
    blocked.unblock_quota("small", 13);
    blocked.release();
    EXPECT_EQ(out, std::vector<std::string>{"a"});
    auto both = for_quota("c", "small");
    (*both.mutable_failed_tg_allocs())["h"].set_nodes_exhausted(1);
    both.set_snapshot_index(20);
    blocked.block(std::make_shared<const model::Evaluation>(both));
    blocked.unblock("c1", 21);
    blocked.release();
    EXPECT_EQ(out.back(), "c");
}

TEST_F(Blocked, DoesNotMissRoomThatCameWhileTheSchedulerLooked) {
    blocked.unblock("c1", 20);
    blocked.block(waiting("late", "a", 15, {{"c1", true}}));
    EXPECT_TRUE(blocked.has_room());
    blocked.release();
    EXPECT_EQ(out, std::vector<std::string>{"late"});
    blocked.block(waiting("fresh", "b", 25, {{"c1", true}}));
    EXPECT_FALSE(blocked.has_room());
    blocked.release();
    EXPECT_EQ(out.size(), 1u);
    EXPECT_EQ(blocked.size(), 1u);
}

TEST_F(Blocked, KeepsTheNewestOfAJob) {
    blocked.block(waiting("old", "a", 10, {}));
    blocked.block(waiting("new", "a", 20, {}));
    blocked.block(waiting("older", "a", 5, {}));
    EXPECT_EQ(blocked.size(), 1u);
    auto dropped = blocked.take_duplicates();
    ASSERT_EQ(dropped.size(), 2u);
    EXPECT_EQ(dropped[0]->id(), "old");
    EXPECT_EQ(dropped[1]->id(), "older");
    blocked.untrack({"default", "a"});
    EXPECT_EQ(blocked.size(), 0u);
}

}  // namespace
}  // namespace drover::server
