// SPDX-License-Identifier: Apache-2.0
// Tests what a guarantee covers, and how the queue treats covered work, GPU services and teammates.
#include "model/status.h"
#include "simulator/replay/queue_fixture.h"

namespace drover::server::replay {
namespace {

// Each of the teams "a" and "b" is guaranteed four GPUs.
class TwoTeams : public QueueScenario {
 public:
    explicit TwoTeams(size_t nodes, int64_t min_run_time_ns = 0, const std::string& order = "")
        : QueueScenario(nodes, order, {}, {quota("a", min_run_time_ns), quota("b", 0)}) {}

    // Submits jobs of one GPU, named PREFIX0 and so on, and returns how many start.
    size_t sweep(const std::string& team, const std::string& prefix, int count, bool requeue = true) {
        size_t started = 0;
        for (int i = 0; i < count; ++i) {
            auto trial = job(prefix + std::to_string(i), 1, 24, team);
            trial.mutable_task_groups(0)->set_requeue(requeue);
            started += !submit(trial).empty();
        }
        return started;
    }
    std::string preempted() {
        std::string ids;
        for (const auto& [team, id] : cluster().take_preempted()) ids += (ids.empty() ? "" : " ") + id;
        return ids;
    }

 private:
    static model::QuotaSpec quota(const std::string& team, int64_t min_run_time_ns) {
        auto spec = team_gpu_quota(team, 4);
        spec.mutable_limits(0)->set_min_run_time(min_run_time_ns);
        return spec;
    }
};

model::Job gpu_service(const std::string& id, int64_t gpus, const std::string& team = "a",
                       int64_t priority = 50) {
    auto job = QueueScenario::job(id, gpus, 0, team);
    job.set_type(std::string(model::kJobTypeService));
    job.set_priority(priority);
    return job;
}

model::Job gpu_array(const std::string& id, int64_t count, const std::string& team,
                     const std::string& person = "") {
    auto job = QueueScenario::job(id, 1, 24, team);
    job.mutable_task_groups(0)->set_count(count);
    job.set_submitter(person);
    return job;
}

int64_t running_allocs(QueueScenario& s, const std::string& team, const std::string& id) {
    return std::ranges::count_if(s.cluster().state()->job_allocs(team, id),
                                 [](const AllocPtr& record) { return !record->brief.terminal(); });
}

// Ends one running allocation of each job in a single log entry. Returns the jobs that start.
std::string end_one_of_each(QueueScenario& s, const std::vector<JobId>& jobs,
                            std::string_view status = model::kAllocClientComplete) {
    cmd::Command command;
    std::set<std::string_view> ended;
    const auto state = s.cluster().state();
    for (const auto& [team, id] : jobs)
        for (const auto& record : state->job_allocs(team, id)) {
            if (record->brief.terminal() || !ended.insert(record->brief.id).second) continue;
            auto& update = *command.mutable_alloc_client_update()->add_allocs();
            update.set_id(std::string(record->brief.id));
            update.set_client_status(std::string(status));
            break;
        }
    EXPECT_TRUE(s.cluster().apply(command));
    return s.settle();
}

// Ends the oldest trial of each sweep in turn, until `id` starts. Gives up before any job has aged.
bool starts_while_trials_end(QueueScenario& s, const std::string& id, const std::vector<JobId>& sweeps) {
    for (int64_t round = 1; round <= 30; ++round)
        for (const auto& [team, sweep] : sweeps) {
            s.cluster().set_elapsed(kHour + round * 10 * kMinute);
            AllocPtr oldest;
            for (const auto& record : s.cluster().state()->job_allocs(team, sweep))
                if (!record->brief.terminal() &&
                    (!oldest || record->brief.create_index < oldest->brief.create_index))
                    oldest = record;
            if (!oldest) continue;
            cmd::Command command;
            auto& update = *command.mutable_alloc_client_update()->add_allocs();
            update.set_id(std::string(oldest->brief.id));
            update.set_client_status(std::string(model::kAllocClientComplete));
            EXPECT_TRUE(s.cluster().apply(command));
            if (s.settle().find(id) != std::string::npos) return true;
        }
    return false;
}

TEST(CoveredWork, AJobWaitsForItsOwnTeamUnlessAnotherEndsMuchSooner) {
    for (const bool is_service : {true, false})
        for (const int64_t other_limit : {23, 1}) {
            TwoTeams s(2);
            ASSERT_EQ(s.submit("other", 4, other_limit, "b"), "other");
            ASSERT_EQ(s.sweep("a", "trial", 4, false), 4U);
            ASSERT_EQ(s.submit(is_service ? gpu_service("wide", 4) : QueueScenario::job("wide", 4, 24)), "");
            EXPECT_EQ(s.expected_wait("wide"), (other_limit == 1 ? 1 : 24) * kHour);
            if (other_limit == 1) continue;
            ASSERT_EQ(s.at_hour(1), "");
            ASSERT_EQ(s.sweep("a", "later", 4, false), 0U);
            for (const auto* id : {"trial0", "trial1", "trial2"}) EXPECT_EQ(s.finish(id), "");
            EXPECT_EQ(s.finish("trial3"), "wide");
        }
}

TEST(CoveredWork, GetsAFreedGpuBeforeABorrowerWithLessUsage) {
    for (const char* order : {"", "fifo"}) {
        TwoTeams s(2, 0, order);
        s.sweep("a", "a", 4, false);
        s.at_hour(1);
        EXPECT_EQ(s.sweep("b", "b", 6, false), 4U);
        s.sweep("a", "later", 1, false);
        EXPECT_FALSE(s.entry("later0").covered());
        EXPECT_EQ(s.finish("a0"), "later0");
        EXPECT_EQ(s.preempted(), "");
    }
}

TEST(CoveredWork, AnArrayDoesNotBorrowWhatAnotherTeamIsAboutToClaim) {
    TwoTeams s(2);
    s.submit(gpu_array("first", 4, "a"));
    s.submit(gpu_array("sweep-b", 20, "b"));
    s.submit(gpu_array("sweep-a", 20, "a"));
    end_one_of_each(s, {{"a", "first"}, {"b", "sweep-b"}});
    EXPECT_EQ(running_allocs(s, "a", "sweep-a"), 1);
    EXPECT_EQ(running_allocs(s, "b", "sweep-b"), 4);
    EXPECT_EQ(s.preempted(), "");
}

TEST(CoveredWork, AnArrayBorrowsTheRestInItsNextTurn) {
    TwoTeams s(2);
    s.submit("own", 4, 24, "a");
    s.submit("other", 4, 24, "b");
    s.submit(gpu_array("sweep", 20, "a"));
    s.submit("too-large", 12, 24, "c");
    EXPECT_TRUE(s.cluster().finish({{"a", "own"}, {"b", "other"}}));
    EXPECT_EQ(running_allocs(s, "a", "sweep"), 8);
}

TEST(Reclaim, TakesRequeueableWorkFirstAndServicesLast) {
    TwoTeams s(2);
    s.sweep("a", "trial", 1);
    s.sweep("a", "notebook", 2, false);
    for (int i = 0; i < 5; ++i) s.submit(gpu_service(fmt::format("replica{}", i), 1));
    for (const char* victim : {"trial0", "notebook1", "notebook0", "replica4"}) {
        EXPECT_NE(s.submit(fmt::format("for-{}", victim), 1, 1, "b"), "");
        EXPECT_EQ(s.preempted(), victim);
    }
}

TEST(Reclaim, LeavesCoveredServicesEvenIfTheirNodeWouldBeEasiest) {
    TwoTeams s(2);
    s.submit(gpu_service("model", 4));
    s.sweep("a", "trial", 4);
    EXPECT_EQ(s.submit("whole-node", 4, 1, "b"), "whole-node");
    EXPECT_TRUE(s.cluster().is_running({"a", "model"}));
}

TEST(Reclaim, TakesTheFewestGpus) {
    TwoTeams s(1);
    s.submit("small", 1, 24, "c");
    s.submit("large", 3, 24, "c");
    s.submit("claim", 1, 1, "b");
    EXPECT_EQ(s.preempted(), "small");
}

TEST(Reclaim, OldTrialsOnEveryNodeDoNotBlockAWholeOne) {
    TwoTeams s(2);
    s.sweep("a", "old", 8, false);
    for (const char* id : {"old0", "old1", "old4", "old5"}) {
        s.finish(id);
        s.sweep("a", fmt::format("after-{}-", id), 1, false);
    }
    EXPECT_EQ(s.submit("whole-node", 4, 1, "b"), "whole-node");
}

TEST(Reclaim, LaterBorrowingDoesNotExposeCoveredTrialsToAWaitingClaim) {
    TwoTeams s(2);
    for (const char* node : {"x", "y"}) {
        s.sweep("a", fmt::format("a-{}", node), 2, false);
        s.sweep("b", fmt::format("b-{}", node), 2, false);
    }
    s.at_hour(1);
    EXPECT_EQ(s.submit(gpu_service("model", 4)), "");
    s.at_hour(2);
    s.sweep("b", "later", 2, false);
    std::string started;
    for (const char* id : {"a-x0", "a-x1", "a-y0", "a-y1"}) started += s.finish(id);
    s.at_hour(3);
    EXPECT_NE(started.find("later"), std::string::npos);
    EXPECT_EQ(s.preempted(), "");
}

TEST(Reclaim, AServiceTakesOtherBorrowersAndThenItsOwnRequeueableWork) {
    TwoTeams s(2);
    s.sweep("b", "covered", 4);
    s.sweep("a", "trial", 1);
    s.sweep("a", "notebook", 2, false);
    s.sweep("c", "borrower", 1, false);
    EXPECT_EQ(s.submit(gpu_service("first", 1)), "first");
    EXPECT_EQ(s.preempted(), "borrower0");
    EXPECT_EQ(s.submit(gpu_service("unimportant", 1, "a", 49)), "");
    EXPECT_EQ(s.submit(gpu_service("second", 1)), "second");
    EXPECT_EQ(s.preempted(), "trial0");
    EXPECT_EQ(s.submit(gpu_service("third", 1)), "") << "the notebooks would be lost";
    EXPECT_TRUE(s.entry("third").covered());
}

TEST(Reclaim, AServiceDisplacesItsOwnWorkAtTheQuotasLimit) {
    QueueScenario s(2, "", {}, {team_gpu_quota("a", 4, 4)});
    for (const char* id : {"0", "1", "2", "3"}) s.submit(id, 1, 24);
    EXPECT_EQ(s.submit(gpu_service("model", 1)), "model");
    EXPECT_EQ(s.cluster().take_preempted(), std::vector{JobId("a", "3")});
}

TEST(MinRunTime, DelaysAReclaimAndNoLonger) {
    for (const char* order : {"", "fifo"}) {
        TwoTeams s(2, kHour, order);
        s.submit("gang", 8, 24);
        EXPECT_EQ(s.submit("test", 1, 1, "b"), "");
        if (*order == '\0') {
            EXPECT_EQ(s.expected_wait("test"), kHour);
            EXPECT_NE(s.entry("test").description().find("min_run_time"), std::string::npos);
        }
        s.cluster().set_elapsed(kHour - kMinute);
        EXPECT_EQ(s.settle(), "");
        EXPECT_EQ(s.at_hour(1), "test");
        EXPECT_EQ(s.preempted(), "gang");
    }
}

TEST(MinRunTime, NewBorrowersDoNotProlongTheWait) {
    for (const std::string order : {"", "fifo"}) {
        TwoTeams s(2, 2 * kHour, order);
        s.submit(gpu_service("model", 4));
        s.sweep("a", "trial", 4);
        EXPECT_EQ(s.submit("whole-node", 4, 1, "b"), "");
        s.at_hour(1);
        s.finish("trial0");
        auto urgent = s.job("urgent", 1, 24);
        urgent.set_priority(90);
        EXPECT_EQ(s.submit(urgent), order == "fifo" ? "urgent" : "") << "only fair share has reservations";
        EXPECT_EQ(s.at_hour(2), "whole-node");
    }
}

TEST(MinRunTime, HoldsAgainstAJobThatWaitedBeforeItWasCovered) {
    TwoTeams s(2, 2 * kHour);
    s.submit(gpu_service("model", 3));
    s.submit("small", 1, 24, "b");
    s.submit("first", 4, 24, "c");
    auto urgent = s.job("urgent", 4, 24);
    urgent.set_priority(90);
    EXPECT_EQ(s.submit("wide", 4, 24, "b") + s.submit(urgent), "");
    s.at_hour(3);
    EXPECT_EQ(s.finish("first"), "urgent");
    EXPECT_EQ(s.finish("small"), "");
    EXPECT_EQ(s.at_hour(4), "");
    EXPECT_EQ(s.at_hour(5), "wide");
}

TEST(QueuedService, ACoveredOnePrecedesItsTeamsEarlierSweep) {
    TwoTeams s(2);
    auto sweep = gpu_array("sweep", 40, "a");
    sweep.mutable_task_groups(0)->set_requeue(false);
    s.submit(sweep);
    EXPECT_EQ(s.submit(gpu_service("model", 4)), "");
    EXPECT_TRUE(starts_while_trials_end(s, "model", {{"a", "sweep"}}));
}

TEST(QueuedService, ACoveredOneStartsAlthoughTwoSweepsShareEveryNode) {
    TwoTeams s(2);
    auto mine = gpu_array("mine", 200, "a"), theirs = gpu_array("theirs", 200, "b");
    for (auto* sweep : {&mine, &theirs}) sweep->mutable_task_groups(0)->set_requeue(false);
    s.submit(mine);
    s.at_hour(1);
    s.submit(theirs);
    EXPECT_EQ(s.submit(gpu_service("model", 4)), "");
    EXPECT_TRUE(starts_while_trials_end(s, "model", {{"a", "mine"}, {"b", "theirs"}}));
}

TEST(QueuedService, ReservesAgainstAStreamOfTrials) {
    TwoTeams s(1);
    s.sweep("c", "trial", 12);
    s.at_hour(1);
    EXPECT_EQ(s.submit(gpu_service("model", 4, "c", 60)), "");
    EXPECT_EQ(s.entry("model").type(), "service");
    EXPECT_EQ(s.entry("model").reserved_nodes(), 1);
    for (const char* id : {"trial0", "trial1", "trial2"}) EXPECT_EQ(s.finish(id), "");
    EXPECT_EQ(s.submit(gpu_service("small", 1, "c")), "");
    EXPECT_EQ(s.finish("trial3"), "model");
}

TEST(QueuedService, AReplacementPrecedesBatchWorkOfAnyPriority) {
    TwoTeams s(1);
    s.submit(gpu_service("model", 1, "c", 10));
    s.sweep("b", "covered", 4);
    EXPECT_EQ(s.preempted(), "model");
    auto urgent = s.job("urgent", 1, 1, "c");
    urgent.set_priority(90);
    s.submit(urgent);
    EXPECT_EQ(s.finish("covered0"), "model");
}

TEST(Teammates, ThePersonWithFewerGpusGoesFirstAlsoAgainstAnArray) {
    QueueScenario s(1);
    s.submit(gpu_array("sweep", 48, "a", "alice"));
    s.submit(gpu_array("quick", 1, "a", "bob"));
    EXPECT_EQ(s.entry("quick").position(), 1);
    EXPECT_EQ(end_one_of_each(s, {{"a", "sweep"}}), "quick");
}

TEST(Teammates, AnArrayDoesNotRegainItsPlaceByEndingAllItsTrials) {
    QueueScenario s(1);
    s.submit(gpu_array("sweep", 48, "a", "alice"));
    auto wide = s.job("wide", 4, 24);
    wide.set_submitter("bob");
    s.submit(wide);
    EXPECT_TRUE(starts_while_trials_end(s, "wide", {{"a", "sweep"}}));
}

TEST(Teammates, TwoArraysShareWhatIsFreedTogether) {
    QueueScenario s(2);
    s.submit("gang", 8, 1);
    s.submit(gpu_array("first", 48, "a", "alice"));
    s.submit(gpu_array("second", 48, "a", "bob"));
    s.finish("gang");
    EXPECT_EQ(running_allocs(s, "a", "first"), 4);
    EXPECT_EQ(running_allocs(s, "a", "second"), 4);
}

TEST(Teammates, AnAgedJobStillGoesFirst) {
    QueueScenario s(1);
    s.submit(gpu_array("running", 4, "a", "alice"));
    s.submit(gpu_array("aged", 1, "a", "alice"));
    s.at_hour(11);
    s.submit(gpu_array("new", 1, "a", "bob"));
    EXPECT_EQ(end_one_of_each(s, {{"a", "running"}}), "aged");
}

}  // namespace
}  // namespace drover::server::replay
