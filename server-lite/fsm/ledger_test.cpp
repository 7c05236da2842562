// SPDX-License-Identifier: Apache-2.0
// Tests accounting from allocation changes to reports, on simulated time.
#include "server-lite/fsm/ledger.h"

#include <gtest/gtest.h>

#include <numbers>

#include "base/clock.h"
#include "server-lite/fsm/state_writer.h"
#include "server-lite/state/accounting.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/usage_report.h"

namespace drover::server {
namespace {

class LedgerTest : public ::testing::Test {
 protected:
    static constexpr int64_t kOneDay = 24 * kHour;

    LedgerTest() {
        upgrade();
        model::Node node;
        node.set_id("node");
        auto& resources = *node.mutable_node_resources();
        resources.mutable_cpu()->set_cpu_shares(8000);
        resources.mutable_cpu()->set_total_cpu_cores(4);
        auto& gpus = *resources.add_devices();
        for (const char* card : {"whole", "halved", "halved"})
            gpus.add_instances()->mutable_locality()->set_pci_bus_id(card);
        write([&](StateWriter& writer) { writer.put_node(node); });
        const auto team = std::make_shared<model::Namespace>();
        team->set_name("team");
        state_.namespaces.put(team);
        request_.set_start(now_ - 30 * kMinute);
    }
    void write(const std::function<void(StateWriter&)>& change) {
        Changes changes;
        StateWriter writer(state_, ++state_.index, now_, changes);
        change(writer);
        writer.finish();
    }
    void upgrade(uint32_t level = 3) {
        const auto features = std::make_shared<cmd::FeatureLevel>();
        features->set_level(level);
        state_.features = features;
        write(start_accounting);
    }
    // Places an allocation with two cores and one device. "a/b" is a child of the job "a".
    void start(const std::string& id, double share = 0, const std::string& card = "whole") {
        model::Allocation alloc;
        alloc.set_id(id);
        alloc.set_job_id(id);
        alloc.set_namespace_("team");
        alloc.set_node_id("node");
        auto& task = (*alloc.mutable_allocated_resources()->mutable_tasks())["t"];
        task.mutable_cpu()->set_cpu_shares(4000);
        auto& device = *task.add_devices();
        device.set_type("gpu");
        device.add_device_ids("0");
        device.add_cards(card);
        device.set_share(share);
        const auto job = std::make_shared<model::Job>();
        if (const auto slash = id.find('/'); slash != std::string::npos)
            job->set_parent_id(id.substr(0, slash));
        job->set_submitter(submitter_);
        write([&](StateWriter& writer) { writer.put_alloc(alloc, job); });
    }
    void finish(const std::string& id) {
        auto alloc = state_.alloc(id)->alloc.whole();
        alloc.set_client_status("complete");
        write([&](StateWriter& writer) { writer.put_alloc(alloc, state_.alloc(id)->job); });
    }
    // Returns "JOB_OR_USER:GPU_HOURS/CPU_HOURS " for each row, or the error.
    std::string report(const std::string& period = "") {
        request_.set_period(period);
        cluster::UsageReport out;
        const auto status = report_usage(
            state_, request_, now_, [](std::string_view) { return true; }, out);
        if (!status) return std::string(status.error().message());
        std::string text;
        for (const auto& row : out.rows())
            text += fmt::format("{}:{:g}/{:g} ", row.job_id() + row.user(), row.gpu_hours(), row.cpu_hours());
        return text;
    }

    State state_;
    int64_t now_ = parse_rfc3339("2028-02-29T22:30:00Z").value();
    cluster::UsageReportRequest request_;
    std::string submitter_;  // of the jobs that start() places
};

TEST_F(LedgerTest, SplitsRunningAndFinishedAllocationsIntoPeriods) {
    start("a");
    now_ += 2 * kHour;
    EXPECT_EQ(report("hour"), ":0.5/1 :1/2 :0.5/1 ");
    write([](StateWriter& writer) { writer.remove_node("node"); });
    finish("a");
    now_ += kOneDay;
    EXPECT_EQ(state_.allocs.size(), 0u);
    EXPECT_EQ(report("hour"), ":0.5/1 :1/2 :0.5/1 ");
    EXPECT_EQ(report("day"), ":1.5/3 :0.5/1 ");
    EXPECT_EQ(report("month"), ":1.5/3 :0.5/1 ");
    EXPECT_EQ(report(), ":2/4 ");
    request_.set_end(parse_rfc3339("2028-03-01T00:00:00Z").value());
    EXPECT_EQ(report(), ":1.5/3 ");
}

TEST_F(LedgerTest, ChargesFractionsOfCardsAndChildJobsToTheirParent) {
    start("nightly/1");
    start("nightly/2");
    start("partition", 0, "halved");
    start("share", 0.125);
    now_ += kHour;
    request_.set_by_job(true);
    EXPECT_EQ(report(), "nightly:2/4 partition:0.5/2 share:0.125/2 ");
}

TEST_F(LedgerTest, StartsChargingRunningAllocationsAtTheUpgrade) {
    state_.features = nullptr;
    start("a");
    now_ += kHour;
    EXPECT_TRUE(state_.usage_accounts.empty());
    upgrade();
    upgrade();
    now_ += kHour;
    EXPECT_EQ(report(), ":1/2 ");
}

TEST_F(LedgerTest, ChargesUsersFromTheirFeatureLevelOn) {
    submitter_ = "alice";
    start("a");
    start("updated");
    now_ += kHour;
    upgrade(level_of(Feature::UserAccounts));
    upgrade(level_of(Feature::UserAccounts));
    now_ += kHour;
    finish("a");
    submitter_ = "bob";
    start("updated");
    submitter_ = "";
    start("anonymous", 0.5);
    now_ += kHour;
    request_.set_by_user(true);
    EXPECT_EQ(report(), "alice:2/4 bob:1/2 :2.5/6 ");
    request_.set_by_user(false);
    EXPECT_EQ(report(), ":5.5/12 ");
    request_.set_by_job(true);
    EXPECT_EQ(report(), "a:2/4 anonymous:0.5/2 updated:3/6 ");
}

TEST_F(LedgerTest, KeepsTheMostRecentUsersAndAllThatHoldResources) {
    upgrade(level_of(Feature::UserAccounts));
    for (const auto* name : {"running", "oldest"}) start(submitter_ = name);
    now_ += kHour;
    finish("oldest");
    now_ += kHour;
    for (size_t i = 1; i < kUserAccountsMax; ++i) {
        start(submitter_ = std::to_string(i));
        finish(submitter_);
    }
    request_.set_by_user(true);
    EXPECT_EQ(report(), "running:2/4 :1/2 ");
    state_.namespaces.remove("team");
    finish("running");
    EXPECT_EQ(state_.usage_accounts.size(), 1U);
}

TEST_F(LedgerTest, ChargesNothingTwiceWhenTheClockGoesBack) {
    start("a");
    now_ += 2 * kHour;
    start("b");
    now_ -= kHour;
    finish("b");
    now_ += 2 * kHour;
    request_.set_by_job(true);
    EXPECT_EQ(report(), "a:3/6 ");
}

TEST_F(LedgerTest, DropsExpiredPeriods) {
    start("a");
    for (int i = 0; i < 100; ++i, now_ += 30 * kOneDay) {
        start("b");
        finish("b");
    }
    const auto total = state_.usage_accounts.get(job_key("team", ""));
    EXPECT_EQ(total->hours().gpu_size() + total->days().gpu_size() + total->months().gpu_size(),
              192 + 400 + 60);
    EXPECT_NE(report().find("kept for 60 months"), std::string::npos);
    request_.set_start(parse_rfc3339("2033-01-01T00:00:00Z").value());
    request_.set_end(parse_rfc3339("2034-01-01T00:00:00Z").value());
    EXPECT_EQ(report(), ":8760/17520 ");
}

TEST_F(LedgerTest, KeepsTheTotalOfJobsThatAreNoLongerItemized) {
    start("oldest");
    now_ += kHour;
    finish("oldest");
    now_ += kHour;
    request_.set_by_job(true);
    for (int64_t i = 1; i <= kIdleJobAccountsMax; ++i) {
        start(std::to_string(i));
        finish(std::to_string(i));
    }
    EXPECT_EQ(std::ssize(state_.usage_accounts), kIdleJobAccountsMax + 1);
    EXPECT_EQ(report(), ":1/2 ");
    start("stopping");
    state_.namespaces.remove("team");
    finish("stopping");
    EXPECT_EQ(state_.usage_accounts.size(), 1u);
    EXPECT_EQ(report(), ":1/2 ");
}

TEST_F(LedgerTest, DecayedUsageHalvesInEachHalfLife) {
    const auto gpu_days = [&] {
        return decayed_usage(state_, "team", now_, 7 * kOneDay).gpu_seconds / 86'400;
    };
    start("a");
    now_ += 14 * kOneDay;
    double expected = 0.75 * 7 / std::numbers::ln2;
    EXPECT_NEAR(gpu_days(), expected, expected / 100);
    finish("a");
    for (int week = 0; week < 4; ++week, now_ += 7 * kOneDay, expected /= 2)
        EXPECT_NEAR(gpu_days(), expected, expected / 100);
}

TEST_F(LedgerTest, UndoesATimeInTheFuture) {
    start("a");
    start("b");
    now_ += 2 * kHour;
    finish("b");
    request_.set_by_job(true);
    const auto before = std::pair(state_, now_);
    for (const int64_t step : {5 * kHour, 30 * kOneDay, 12 * 365 * kOneDay}) {
        std::tie(state_, now_) = before;
        now_ += kHour + step;
        start("c");
        now_ += kHour;
        finish("c");
        finish("a");
        now_ -= step;
        EXPECT_EQ(report(), "a:4/8 b:2/4 c:1/2 ") << format_duration(step);
        EXPECT_TRUE(has_future_usage(state_, now_));
        write(rewind_usage);
        EXPECT_FALSE(has_future_usage(state_, now_));
        start("d");
        now_ += kHour;
        EXPECT_EQ(report("month"), "a:1.5/3 a:2.5/5 b:1.5/3 b:0.5/1 c:1/2 d:1/2 ") << format_duration(step);
    }
}

TEST_F(LedgerTest, KeepsItsHistoryWhenAnEntryIsYearsBehind) {
    start("a");
    now_ += 2 * kHour;
    start("b");
    now_ -= 12 * 365 * kOneDay;
    finish("b");
    now_ += 12 * 365 * kOneDay;
    EXPECT_EQ(report(), ":2/4 ");
}

TEST_F(LedgerTest, CorrectsAFutureTimeFromAnOlderVersionAfterTheUpgrade) {
    upgrade(2);
    start("a");
    now_ += 30 * kOneDay;
    start("b");
    finish("b");
    EXPECT_EQ(state_.usage_accounts.get(job_key("team", ""))->gaps_size(), 0);
    now_ -= 30 * kOneDay - kHour;
    EXPECT_FALSE(has_future_usage(state_, now_));
    upgrade();
    write(rewind_usage);
    EXPECT_EQ(report("day"), ":1/2 ");
}

}  // namespace
}  // namespace drover::server
