// SPDX-License-Identifier: Apache-2.0
// Tests how reservations interact with quota limits, guarantees, raised time limits and job updates.
#include "model/status.h"
#include "server-lite/scheduler/quota/limit_raise.h"
#include "server-lite/state/pending_eval.h"
#include "simulator/replay/queue_fixture.h"

namespace drover::server::replay {
namespace {

model::Job at_priority(model::Job job, int64_t priority) {
    job.set_priority(priority);
    return job;
}

TEST(QuotaReservation, TheFirstJobReservesItsQuotaAndShortJobsBackfill) {
    QueueScenario s(2, "", {}, {team_gpu_quota("a", 0, 4)});
    s.submit("one", 1, 2);
    s.submit("three", 3, 4);
    EXPECT_EQ(s.submit("large", 4, 1), "");
    EXPECT_EQ(s.entry("large").reason(), "quota");
    EXPECT_EQ(s.expected_wait("large"), 4 * kHour);
    EXPECT_EQ(s.submit("long", 1, 5), "");
    EXPECT_EQ(s.finish("one"), "");
    EXPECT_NE(s.entry("long").description().find("reserved for a job ahead"), std::string::npos);
    EXPECT_EQ(s.expected_wait("long"), 5 * kHour);
    EXPECT_EQ(s.submit("no-gpu", 0, 0), "no-gpu");
    EXPECT_EQ(s.submit("short", 1, 4), "short");
    EXPECT_EQ(s.finish("short"), "");
    EXPECT_EQ(s.finish("three"), "large");
    EXPECT_EQ(s.finish("large"), "long");
}

TEST(QuotaReservation, ItLeavesNodesToOtherTeamsAndEndsWithItsJob) {
    QueueScenario s(2, "", {}, {team_gpu_quota("a", 0, 4)});
    s.submit("running", 3, 4);
    s.submit("large", 4, 1);
    EXPECT_EQ(s.entry("large").reserved_nodes(), 0);
    EXPECT_EQ(s.submit("other", 4, 0, "b"), "other");
    EXPECT_EQ(s.submit("small", 1, 0), "");
    EXPECT_EQ(s.finish("large"), "small");
}

TEST(QuotaReservation, AJobThatWaitsForServicesReservesNothing) {
    QueueScenario s(2, "", {}, {team_gpu_quota("a", 0, 4)});
    auto service = s.job("service", 1, 0);
    service.set_type("service");
    s.submit(service);
    s.submit("large", 4, 1);
    EXPECT_EQ(s.entry("large").reason(), "quota");
    EXPECT_EQ(s.entry("large").expected_start(), 0);
    EXPECT_EQ(s.submit("small", 1, 0), "small");
}

TEST(GuaranteedWork, ATeamsBorrowingGangDoesNotSuspendItsGuarantee) {
    for (const uint64_t limit : {0u, 8u}) {
        QueueScenario s(2, "", {}, {team_gpu_quota("vision", 4), team_gpu_quota("speech", 4, limit)});
        for (const auto* id : {"v1", "v2", "v3", "v4"}) s.submit(id, 2, 8, "vision");
        s.submit("gang", 8, 2, "speech");
        EXPECT_EQ(s.entry("gang").reserved_nodes(), 2);
        EXPECT_EQ(s.submit("first", 2, 24, "speech"), "first");
        s.at_hour(1);
        EXPECT_EQ(s.submit("second", 2, 48, "speech"), "second");
        EXPECT_EQ(s.submit("borrower", 2, 48, "speech"), "");
    }
}

TEST(GuaranteedWork, AGangThatFitsBesideTheGuaranteesClaimsItsOwnOnlyWhenOthersHaveLeft) {
    QueueScenario s(2, "", {}, {team_gpu_quota("a", 4)});
    s.submit("older", 4, 8, "b");
    s.submit("gang", 8, 2);
    EXPECT_EQ(s.submit("first", 1, 24), "first");
    s.at_hour(1);
    EXPECT_EQ(s.submit("second", 1, 24), "second");
    s.finish("older");
    s.at_hour(2);
    EXPECT_EQ(s.submit("third", 1, 24), "");
    EXPECT_EQ(s.finish("first"), "");
    EXPECT_EQ(s.finish("second"), "gang");
}

TEST(GuaranteedWork, SmallJobsDoNotStarveALargerOneWithinTheGuarantee) {
    QueueScenario s(2, "", {}, {team_gpu_quota("a", 4)});
    s.submit("own", 1, 2);
    s.submit("borrower-1", 3, 100, "b");
    s.submit("borrower-2", 3, 100, "b");
    EXPECT_EQ(s.submit("large", 4, 1), "");
    EXPECT_EQ(s.expected_wait("large"), 2 * kHour);
    EXPECT_EQ(s.submit("long", 1, 3), "");
    EXPECT_EQ(s.submit("short", 1, 1), "short");
    s.finish("short");
    EXPECT_TRUE(s.finish("own").starts_with("large"));
}

TEST(GuaranteedWork, ItReclaimsElsewhereBeforeItOverridesAReservation) {
    QueueScenario s(2, "", {}, {team_gpu_quota("owner", 4)});
    s.submit("endless", 4, 100, "b");
    s.submit("ending", 2, 2, "b");
    s.submit(at_priority(s.job("large", 4, 1), 60));
    EXPECT_EQ(s.submit("guaranteed", 1, 50, "owner"), "guaranteed");
    EXPECT_EQ(s.cluster().take_preempted(), std::vector{JobId("b", "endless")});
    EXPECT_EQ(s.finish("ending"), "large");
}

TEST(GuaranteedWork, AReservationThatItKeepsOverridingLapses) {
    QueueScenario s(2, "", {}, {team_gpu_quota("vision", 4), team_gpu_quota("speech", 4)});
    s.submit("0", 1, 2, "speech");
    s.submit(at_priority(s.job("gang", 8, 1, "vision"), 60));
    EXPECT_EQ(s.submit("third", 1, 10, "other"), "");
    const auto override_at = [&](int hour) {
        s.at_hour(hour);
        EXPECT_EQ(s.submit(std::to_string(hour), 1, 2, "speech"), std::to_string(hour));
        s.finish(std::to_string(hour - 1));
        s.cluster().set_elapsed(hour * kHour + kMinute);
        return s.submit("no-gpu-" + std::to_string(hour), 0, 1, "other");
    };
    EXPECT_EQ(override_at(1), "no-gpu-1");
    EXPECT_EQ(override_at(2), "no-gpu-2");
    EXPECT_TRUE(s.entry("gang").description().ends_with("; guaranteed work has postponed it 2 times"));
    EXPECT_EQ(s.entry("gang").reserved_nodes(), 2);
    EXPECT_NE(override_at(3).find("third"), std::string::npos);
    EXPECT_EQ(s.entry("gang").reserved_nodes(), 0);
    EXPECT_EQ(s.entry("gang").expected_start(), 0);
    EXPECT_NE(s.entry("gang").description().find("lapsed"), std::string::npos);
    s.finish("3");
    s.at_hour(4);
    EXPECT_EQ(s.entry("gang").reserved_nodes(), 2) << "the guarantee is idle again";
    EXPECT_EQ(s.finish("third"), "gang");
}

bool raise_delays_reservation(QueueScenario& s, const model::Job& job) {
    Reservations all;
    for (const auto& one : s.cluster().queue().reservations()) all.push_back(one.get());
    return reservation_delayed_by(*s.cluster().state(), job, all, all.at(0)->made_at()) != nullptr;
}

TEST(LimitRaise, OnlyARaiseIntoReservedResourcesDelaysAReservation) {
    QueueScenario s(1);
    s.submit("running", 1, 4);
    s.submit("spare", 1, 1);
    s.submit("backfilled", 2, 1);
    s.submit("large", 3, 1);
    EXPECT_FALSE(raise_delays_reservation(s, s.job("backfilled", 2, 1)));
    EXPECT_TRUE(raise_delays_reservation(s, s.job("backfilled", 2, 2)));
    EXPECT_TRUE(raise_delays_reservation(s, s.job("backfilled", 2, 0)));
    EXPECT_FALSE(raise_delays_reservation(s, s.job("running", 1, 240))) << "it already runs beside the job";
    s.finish("running");
    EXPECT_FALSE(raise_delays_reservation(s, s.job("spare", 1, 240))) << "one GPU is left over";
}

TEST(LimitRaise, AGangEndsWithItsShortestLimit) {
    const auto gang = [](int64_t head_hours, int64_t worker_hours) {
        auto job = QueueScenario::job("gang", 1, head_hours);
        job.mutable_task_groups(0)->set_gang("ring");
        auto worker = job.task_groups(0);
        worker.set_name("worker");
        worker.set_max_run_duration(worker_hours * kHour);
        *job.add_task_groups() = worker;
        return job;
    };
    QueueScenario s(1);
    s.submit("running", 2, 4);
    EXPECT_NE(s.submit(gang(1, 2)), "");
    s.submit("large", 4, 1);
    EXPECT_FALSE(raise_delays_reservation(s, gang(1, 20)));
    EXPECT_FALSE(raise_delays_reservation(s, gang(20, 3)));
    EXPECT_TRUE(raise_delays_reservation(s, gang(20, 20)));
}

TEST(QueueReport, NamesTheRequestThatNoNodeCanMeet) {
    QueueScenario s(1);
    auto cores = s.job("cores", 1, 1), memory = s.job("memory", 1, 1), gpus = s.job("gpus", 1, 1);
    const auto resources = [](model::Job& job) {
        return job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources();
    };
    resources(cores)->set_cpu(0);
    resources(cores)->set_cores(64);
    resources(memory)->set_memory_mb(100'000);
    resources(gpus)->mutable_devices(0)->set_count(5);
    for (const auto& job : {cores, memory, gpus}) s.submit(job);
    EXPECT_EQ(s.entry("cores").description(), "no ready node has the 64 cores that it requests");
    EXPECT_EQ(s.entry("memory").description(), "no ready node has the 100000 MB of memory that it requests");
    EXPECT_EQ(s.entry("gpus").description(),
              "no ready node has the 5 GPUs or other devices that it requests");
}

TEST(LimitRaise, ReservedQuotaCountsToo) {
    QueueScenario s(3, "", {}, {team_gpu_quota("a", 0, 4)});
    s.submit("running", 3, 4);
    s.submit("large", 4, 1);
    s.submit("backfilled", 1, 1);
    s.submit("other", 1, 1, "b");
    EXPECT_FALSE(raise_delays_reservation(s, s.job("backfilled", 1, 4)));
    EXPECT_TRUE(raise_delays_reservation(s, s.job("backfilled", 1, 5)));
    EXPECT_FALSE(raise_delays_reservation(s, s.job("other", 1, 5, "b")));
}

// Returns a version of the job that replaces its allocations.
model::Job with_new_task(model::Job job) {
    job.mutable_task_groups(0)->mutable_tasks(0)->set_name("new");
    return job;
}

// Backfills `job`, which has a limit of 3 hours, on the node that "gang" reserves from hour 4.
void backfill_before_gang(QueueScenario& s, const model::Job& job) {
    s.submit("running", 4, 4);
    s.submit("gang", 4 + 4 * job.task_groups(0).count(), 1);
    EXPECT_EQ(s.submit(job), job.id());
}

TEST(Replacement, AnUpdateDoesNotRestartTheTimeLimitOnReservedNodes) {
    for (const int64_t gpus : {1, 4, 8}) {
        SCOPED_TRACE(gpus);
        QueueScenario s(gpus == 8 ? 3 : 2);
        const auto job = s.job("backfilled", gpus, 3);
        backfill_before_gang(s, job);
        s.at_hour(2);
        EXPECT_EQ(s.submit(with_new_task(job)), "");
        EXPECT_TRUE(s.cluster().is_running({"a", "backfilled"}));
        s.at_hour(3);
        EXPECT_EQ(s.expected_wait("gang"), 4 * kHour);
    }
}

TEST(Replacement, ARenamedGroupDoesNotInheritReservedNodes) {
    QueueScenario s(2);
    auto job = s.job("backfilled", 4, 3);
    backfill_before_gang(s, job);
    s.at_hour(2);
    job.mutable_task_groups(0)->set_name("renamed");
    EXPECT_EQ(s.submit(job), "");
}

TEST(Replacement, AnUpdateThatDelaysNoReservationStartsAtOnce) {
    QueueScenario s(2);
    const auto job = s.job("backfilled", 4, 3);
    backfill_before_gang(s, job);
    s.at_hour(1);
    EXPECT_EQ(s.submit(with_new_task(job)), "backfilled") << "it still ends in time";

    QueueScenario beside(1);
    beside.submit("long", 1, 100);
    beside.submit("running", 3, 4);
    beside.submit("large", 3, 1);
    beside.at_hour(2);
    EXPECT_EQ(beside.submit(with_new_task(beside.job("long", 1, 100))), "long") << "its GPU is not reserved";
}

TEST(Replacement, AnUpdateInPlaceKeepsTheAllocationOnAReservedNode) {
    QueueScenario s(2);
    auto job = s.job("backfilled", 4, 3);
    backfill_before_gang(s, job);
    s.at_hour(2);
    job.set_priority(49);
    EXPECT_EQ(s.submit(job), "");
    const auto allocs = s.cluster().state()->job_allocs("a", "backfilled");
    ASSERT_EQ(allocs.size(), 1U);
    EXPECT_EQ(allocs[0]->job->priority(), 49);
}

TEST(Replacement, AnUpdateDoesNotRestartTheTimeLimitInReservedQuota) {
    for (const int64_t hour : {1, 2}) {
        QueueScenario s(3, "", {}, {team_gpu_quota("a", 0, 4)});
        s.submit("running", 3, 4);
        s.submit("large", 4, 1);
        const auto job = s.job("backfilled", 1, 3);
        EXPECT_EQ(s.submit(job), "backfilled");
        s.at_hour(hour);
        EXPECT_EQ(s.submit(with_new_task(job)), hour == 1 ? "backfilled" : "");
    }
}

// Marks the job's first allocation as `alloc stop` does. Returns the jobs that start.
std::string stop_first_alloc(QueueScenario& s, const std::string& job_id, int64_t hour) {
    s.at_hour(hour);
    const auto state = s.cluster().state();
    cmd::Command command;
    auto& change = *command.mutable_alloc_transition();
    (*change.mutable_transitions())[std::string(state->job_allocs("a", job_id).at(0)->brief.id)].set_migrate(
        true);
    *change.add_evals() = pending_eval(*state->job("a", job_id), model::kTriggerAllocStop, "alloc-stop");
    EXPECT_TRUE(s.cluster().apply(command));
    return s.at_hour(hour);
}

TEST(Replacement, AStoppedAllocationReturnsToReservedNodesOnlyIfItKeepsItsDeadline) {
    for (const int64_t gpus : {4, 8}) {
        QueueScenario s(gpus == 8 ? 3 : 2);
        backfill_before_gang(s, s.job("backfilled", gpus, 3));
        EXPECT_EQ(stop_first_alloc(s, "backfilled", 2), gpus == 8 ? "backfilled" : "");
    }
}

TEST(QueueReport, OmittingCapacityKeepsTheOtherRows) {
    QueueScenario s(2, "", {}, {team_gpu_quota("a", 0, 4)});
    s.submit("running", 4, 2);
    s.submit("other", 4, 2, "b");
    for (int i = 0; i < 30; ++i) s.submit(fmt::format("waits-{}", i), 4, 1, "b");
    s.submit("limited", 1, 1);
    s.submit("too-large", 64, 1, "b");
    const auto state = s.cluster().state();
    const auto rows = [&](const std::string& omitted) {
        const auto report = report_queue(state, s.cluster().queue().entries(*state),
                                         {[](const auto&) { return true; }, "*", "", omitted}, 0);
        std::string text = fmt::format("{} wait", report.length());
        for (const auto& job : report.jobs())
            if (job.reason() != "capacity" || !omitted.empty())
                text += fmt::format(", {} {} {}", job.job_id(), job.reason(), job.position());
        return text;
    };
    EXPECT_EQ(rows("capacity"), rows(""));
    EXPECT_TRUE(rows("capacity").ends_with("too-large never-fits 0")) << rows("capacity");
}

TEST(QueueReport, ListsGpusSubmittersAndHolds) {
    QueueScenario s(2);
    s.submit("running", 1, 4);
    auto gang = s.job("gang", 8, 1);
    gang.set_submitter("alice");
    s.submit(gang);
    s.submit(make_job({"a", "share"}, {100, 100, 1, 250}));
    EXPECT_EQ(s.entry("gang").gpus(), 8);
    EXPECT_EQ(s.entry("gang").submitter(), "alice");
    EXPECT_EQ(s.entry("share").gpus(), 0.25);

    const auto report_with = [&](const model::RunControls& controls) {
        const auto state = std::make_shared<State>(*s.cluster().state());
        auto summary = *state->summary("a", "gang");
        *summary.mutable_controls() = controls;
        state->summaries.put(std::make_shared<const model::JobSummary>(summary));
        const auto report = report_queue(state, {}, {[](const auto&) { return true; }}, 0);
        return report.jobs().empty() ? ""
                                     : fmt::format("{} {}", report.jobs(0).reason(), report.jobs(0).gpus());
    };
    model::RunControls controls;
    (*controls.mutable_groups())["work"].add_cancelled(0);
    EXPECT_EQ(report_with(controls), "");
    (*controls.mutable_groups())["work"].add_held(1);
    EXPECT_EQ(report_with(controls), "held 4");
    controls.clear_groups();
    controls.set_held(true);
    EXPECT_EQ(report_with(controls), "held 8");
}

}  // namespace
}  // namespace drover::server::replay
