// SPDX-License-Identifier: Apache-2.0
// Tests the batch queue together with the real scheduler, on simulated time.
#include "simulator/replay/queue_fixture.h"

namespace drover::server::replay {
namespace {

TEST(Backfill, OnlyJobsThatEndInTimeUseReservedCapacity) {
    QueueScenario s(2);
    s.submit("running", 4, 4);
    s.submit("gang", 8, 1);
    EXPECT_EQ(s.entry("gang").reserved_nodes(), 2);
    EXPECT_EQ(s.submit("long", 1, 5), "");
    EXPECT_EQ(s.submit("unlimited", 1, 0), "");
    EXPECT_EQ(s.submit("short", 1, 4), "short");
    EXPECT_EQ(s.finish("short"), "");
    EXPECT_EQ(s.finish("running"), "gang");
    EXPECT_EQ(s.finish("gang"), "long unlimited");
}

TEST(Backfill, CapacityThatTheReservationDoesNotNeedStaysUsable) {
    QueueScenario s(1);
    s.submit("running", 2, 4);
    s.submit("large", 3, 1);
    EXPECT_EQ(s.submit("cpu-only", 0, 0), "cpu-only");
    EXPECT_EQ(s.submit("spare", 1, 0), "spare");
    EXPECT_EQ(s.submit("one-too-many", 1, 0), "");
    EXPECT_EQ(s.finish("running"), "large");
}

TEST(Backfill, StoppingAWaitingJobReleasesItsReservation) {
    QueueScenario s(2);
    s.submit("running", 4, 4);
    s.submit("gang", 8, 1);
    EXPECT_EQ(s.submit("small", 1, 0), "");
    EXPECT_EQ(s.finish("gang"), "small");
}

TEST(Backfill, ExpectedStartsFollowTheTimeLimits) {
    QueueScenario s(1);
    s.submit("long", 2, 10);
    s.submit("short", 2, 3);
    for (int i = 0; i < 12; ++i) s.submit(std::to_string(i), 4, 2);
    EXPECT_EQ(s.expected_wait("0"), 10 * kHour);
    EXPECT_EQ(s.expected_wait("11"), 32 * kHour);
    EXPECT_EQ(s.entry("11").reserved_nodes(), 0);
    s.finish("long");
    s.at_hour(1);
    EXPECT_EQ(s.expected_wait("0"), 3 * kHour);
    EXPECT_EQ(s.expected_wait("11"), 25 * kHour);
}

TEST(Backfill, ServicesAndHigherPrioritiesIgnoreReservations) {
    QueueScenario s(2);
    s.submit("running", 4, 4);
    s.submit("gang", 8, 1);
    auto urgent = s.job("urgent", 1, 0), service = s.job("service", 1, 0);
    urgent.set_priority(51);
    service.set_type("service");
    service.set_priority(1);
    EXPECT_EQ(s.submit(urgent), "urgent");
    EXPECT_EQ(s.submit(service), "service");
    EXPECT_EQ(s.submit("small", 1, 0), "");
    EXPECT_EQ(s.at_hour(1), "small");
    EXPECT_EQ(s.entry("gang").reason(), "services");
}

TEST(Backfill, AJobThatCanNeverFitReservesNothing) {
    QueueScenario s(2);
    s.submit("running", 4, 4);
    s.submit("gang", 12, 1);
    s.submit(make_job({"a", "task"}, {100, 100, 16}));
    auto one_host = s.job("one-host", 8, 1);
    one_host.mutable_gangs(0)->set_required_topology("${node.unique.name}");
    s.submit(one_host);
    for (const auto* id : {"gang", "task", "one-host"}) {
        EXPECT_EQ(s.entry(id).reason(), "never-fits") << id;
        EXPECT_EQ(s.entry(id).position(), 0) << id;
    }
    EXPECT_EQ(s.submit("small", 1, 0), "small");
    s.submit("possible", 8, 1);
    EXPECT_EQ(s.entry("possible").position(), 1);
    EXPECT_EQ(s.entry("possible").reserved_nodes(), 2);
    EXPECT_EQ(s.entry("possible").expected_start(), 0);  // "small" has no time limit
}

TEST(Backfill, AnEndlessJobDoesNotFreezeTheCluster) {
    QueueScenario s(4);
    s.submit("endless", 1, 0);
    for (const auto* id : {"everything", "again"}) {
        auto gang = s.job(id, 16, 0);
        gang.set_priority(100);
        s.submit(gang);
    }
    for (const auto* id : {"x", "y", "z"}) EXPECT_EQ(s.submit(id, 4, 0, "b"), "");
    EXPECT_EQ(s.at_hour(25), "x y");
    EXPECT_EQ(s.submit("limited", 4, 12, "b"), "limited");
}

// Returns how many scheduler runs place nothing while forecasting the start of the last of `waiting` jobs.
int failed_runs_in_forecast(size_t waiting, int64_t gpus) {
    QueueScenario s(4);
    for (int i = 0; i < 16; ++i) s.submit(fmt::format("running-{}", i), 1, 1 + i);
    for (size_t i = 1; i < waiting; ++i)
        s.submit(std::to_string(i), 1 + i % 2, 20 + static_cast<int64_t>(i), fmt::format("team-{}", i / 2));
    s.submit("last", gpus, 100, "z");
    const auto state = s.cluster().state();
    const auto last = s.cluster().queue().entries(*state).back();
    EXPECT_EQ(last.eval->job_id(), "last");
    auto context = s.cluster().queue().dry_run_context(*last.eval, *state);
    EXPECT_EQ(context.reservations_size() + 1U, waiting);
    context.set_wants_forecast(true);

    static int runs;
    runs = 0;
    const auto count_failure = [](detail::Work& work) {
        detail::schedule_generic(work);
        runs += work.out.plan.placements().empty();
    };
    const Scheduler counting[] = {{"batch", false, count_failure}};
    ScheduleInput input{state, last.eval, last.forecast->made_at()};
    input.schedulers = counting;
    input.queue = &context;
    EXPECT_EQ(schedule(input).forecast.value().outcome(), model::Forecast::FITS);
    return runs;
}

TEST(Backfill, AForecastDoesNotRunTheSchedulerForTimesThatAreFullyReserved) {
    // The one failure finds that the job does not fit now.
    for (const int64_t gpus : {1, 2, 8})
        for (const size_t waiting : {8U, 24U})
            EXPECT_EQ(failed_runs_in_forecast(waiting, gpus), 1) << gpus << " GPUs, " << waiting << " jobs";
}

// Returns the hour at which a gang starts, while one small job ends and another arrives every hour.
int gang_start_among_small_jobs(const std::string& order, int64_t limit_hours) {
    QueueScenario s(4, order);
    std::multimap<int, std::string> ends;
    for (int hour = 0; hour < 100; ++hour) {
        std::string started = s.at_hour(hour);
        started += " " + s.submit(std::to_string(hour), 1, limit_hours);
        if (hour == 16) s.submit("gang", 8, limit_hours);
        while (const auto ended = ends.extract(hour)) started += " " + s.finish(ended.mapped());
        std::istringstream ids(started);
        for (std::string id; ids >> id;) {
            if (id == "gang") return hour;
            ends.emplace(hour + 16, id);
        }
    }
    return INT_MAX;
}

TEST(Backfill, SmallJobsDoNotStarveAGang) {
    EXPECT_LE(gang_start_among_small_jobs("", 16), 32);
    EXPECT_LE(gang_start_among_small_jobs("", 0), 64);
    EXPECT_EQ(gang_start_among_small_jobs("fifo", 16), INT_MAX);
}

// Team a uses the node for two hours, and then team b for one. Returns whose job runs next.
std::string next_after_unequal_use(QueueScenario&& s, int64_t priority_of_a = 50) {
    s.submit("a1", 4, 0, "a");
    s.at_hour(2);
    s.finish("a1");
    s.submit("b1", 4, 0, "b");
    auto job = s.job("a2", 4, 0, "a");
    job.set_priority(priority_of_a);
    s.submit(job);
    s.submit("b2", 4, 0, "b");
    s.at_hour(3);
    return s.finish("b1");
}

TEST(FairShare, TheLeastUsagePerWeightGoesFirstWithinAPriority) {
    EXPECT_EQ(next_after_unequal_use(QueueScenario(1)), "b2");
    EXPECT_EQ(next_after_unequal_use(QueueScenario(1, "", {{"a", 3}})), "a2");
    EXPECT_EQ(next_after_unequal_use(QueueScenario(1), 51), "a2");
    EXPECT_EQ(next_after_unequal_use(QueueScenario(1, "fifo")), "a2");
}

TEST(FairShare, OldUsageFades) {
    QueueScenario s(1);
    s.submit("a1", 4, 0, "a");
    s.at_hour(8);
    s.finish("a1");
    s.at_hour(1000);
    s.submit("b1", 4, 0, "b");
    s.submit("b2", 4, 0, "b");
    s.submit("a2", 4, 0, "a");
    s.at_hour(1001);
    EXPECT_EQ(s.finish("b1"), "a2");
}

TEST(FairShare, AgedJobsGoFirstButAnOldBacklogCannotShutOthersOut) {
    QueueScenario s(1);
    s.submit("b0", 4, 0, "b");
    for (const auto* id : {"a1", "a2", "a3", "a4"}) s.submit(id, 4, 0, "a");
    s.at_hour(4);
    s.finish("b0");
    s.at_hour(9);
    s.submit("b1", 4, 0, "b");
    EXPECT_EQ(s.entry("b1").position(), 1);
    s.at_hour(13);
    EXPECT_EQ(s.finish("a1"), "a2");
    s.at_hour(23);
    EXPECT_EQ(s.finish("a2"), "a3");  // both have aged, and a3 is older
    s.at_hour(34);
    EXPECT_EQ(s.finish("a3"), "b1");  // both are at the highest age level, so usage decides
}

TEST(FairShare, AgedJobsDoNotOvertakeALightUser) {
    QueueScenario s(1);
    for (const auto* id : {"a1", "a2"}) s.submit(id, 4, 0, "a");
    s.at_hour(30);
    for (const auto* id : {"b1", "b2"}) s.submit(id, 4, 0, "b");
    EXPECT_EQ(s.finish("a1"), "b1");
    s.at_hour(35);
    EXPECT_EQ(s.finish("b1"), "a2");
}

}  // namespace
}  // namespace drover::server::replay
