// SPDX-License-Identifier: Apache-2.0
// Tests dispatching parameterized jobs, and that periodic jobs launch exactly once across leader changes.
#include "proto/cluster/dispatch.pb.h"
#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

class Dispatch : public ::testing::Test {
 protected:
    Dispatch() : server_(testing::start()) {
        auto job = batch_job("convert", 1);
        auto& config = *job.mutable_parameterized_job();
        config.add_meta_required("input");
        config.add_meta_optional("format");
        (*job.mutable_meta())["team"] = "media";
        run(*server_, job);
        request_.set_job_id("convert");
        (*request_.mutable_meta())["input"] = "a.wav";
        request_.set_payload("sound");
    }
    std::string refusal() {
        const auto response = call_rpc<JobDispatchResponse>(server_->port(), "Dispatch.Job", request_);
        return response ? "" : response.error().message();
    }
    JobDispatchResponse dispatch() {
        return ask<JobDispatchResponse>(server_->port(), "Dispatch.Job", request_);
    }
    model::JobChildrenSummary children(const std::string& id) {
        JobGetRequest get;
        get.set_job_id(id);
        return ask<JobSummaryResponse>(server_->port(), "Job.Summary", get).summary().children();
    }

    std::unique_ptr<Server> server_;
    JobDispatchRequest request_;
};

TEST_F(Dispatch, MakesAJobWithItsParameters) {
    FakeClient client(server_->port());
    ASSERT_TRUE(client.register_node());
    const auto made = dispatch();
    EXPECT_TRUE(made.dispatched_job_id().starts_with("convert/dispatch-")) << made.dispatched_job_id();
    EXPECT_NE(made.eval_id(), "");
    const auto job = get_job(*server_, made.dispatched_job_id());
    EXPECT_EQ(job.parent_id(), "convert");
    EXPECT_EQ(job.payload(), "sound");
    EXPECT_EQ(job.meta().at("input"), "a.wav");
    EXPECT_EQ(job.meta().at("format"), "") << "tasks may ask for it";
    EXPECT_EQ(job.meta().at("team"), "media");
    const auto allocs = client.wait_for_allocs(1);
    ASSERT_EQ(allocs.size(), 1u);
    EXPECT_EQ(allocs[0].job().payload(), "sound");
    EXPECT_TRUE(eventually([&] { return children("convert").running() == 1; }));
    ASSERT_TRUE(client.report(allocs, "complete"));
    EXPECT_TRUE(eventually([&] { return children("convert").dead() == 1; }));
    EXPECT_EQ(children("convert").running() + children("convert").pending(), 0);
    // Finished children are garbage-collected, but the parent is not.
    const auto second = dispatch();
    EXPECT_TRUE(eventually([&] {
        ask<WriteMeta>(server_->port(), "Cluster.GarbageCollect", StatusRequest());
        return get_job(*server_, made.dispatched_job_id()).id().empty();
    }));
    EXPECT_EQ(get_job(*server_, "convert").status(), "running");
    EXPECT_EQ(children("convert").dead(), 0);
    JobDeregisterRequest purge;
    purge.set_job_id(second.dispatched_job_id());
    purge.set_purge(true);
    ask<JobDeregisterResponse>(server_->port(), "Job.Deregister", purge);
    EXPECT_EQ(children("convert").running() + children("convert").pending(), 0);
}

TEST_F(Dispatch, ReportsInvalidParameters) {
    request_.set_payload(std::string((16 << 10) + 1, 'x'));
    EXPECT_EQ(refusal(), "the payload has 16385 bytes, expected at most 16384");
    request_.set_payload("");
    (*request_.mutable_meta())["speed"] = "2";
    EXPECT_EQ(refusal(), "job \"convert\": unknown metadata keys [speed] (allowed: [format input])");
    request_.clear_meta();
    EXPECT_EQ(refusal(), "Dispatch did not provide required meta keys: [input]");
    request_.set_job_id("nothing");
    EXPECT_EQ(refusal(), "job \"nothing\" not found in namespace \"default\"");
    run(*server_, batch_job("tool", 1));
    request_.set_job_id("tool");
    EXPECT_EQ(refusal(), "job \"tool\" is not parameterized: run it instead");
    JobDeregisterRequest stop;
    stop.set_job_id("convert");
    ask<JobDeregisterResponse>(server_->port(), "Job.Deregister", stop);
    request_.set_job_id("convert");
    EXPECT_EQ(refusal(), "job \"convert\" is stopped: run it first");
}

TEST_F(Dispatch, AnIdempotencyTokenCreatesOneJob) {
    request_.set_idempotency_token("order 7");
    request_.set_id_prefix_template("order");
    const auto first = dispatch();
    EXPECT_TRUE(first.dispatched_job_id().starts_with("convert/dispatch-order-"));
    const auto again = dispatch();
    EXPECT_EQ(again.dispatched_job_id(), first.dispatched_job_id());
    EXPECT_EQ(again.eval_id(), "");
    request_.set_idempotency_token("order 8");
    EXPECT_NE(dispatch().dispatched_job_id(), first.dispatched_job_id());
    // A retried request receives the same response.
    request_.clear_idempotency_token();
    request_.mutable_write()->set_request_id("r");
    const auto third = dispatch();
    const auto repeated = dispatch();
    EXPECT_EQ(repeated.dispatched_job_id(), third.dispatched_job_id());
    EXPECT_EQ(repeated.eval_id(), third.eval_id());
}

TEST_F(Dispatch, APeriodicJobIsForced) {
    auto job = batch_job("nightly", 1);
    job.mutable_periodic()->add_specs("0 0 1 1 *");
    run(*server_, job);
    PeriodicForceRequest force;
    force.set_job_id("nightly");
    for (int i = 1; i < 4; ++i) {
        EXPECT_NE(ask<PeriodicForceResponse>(server_->port(), "Dispatch.ForcePeriodic", force).eval_id(), "");
        EXPECT_EQ(children("nightly").pending() + children("nightly").running(), i);
    }
    force.set_job_id("convert");
    EXPECT_FALSE(call_rpc<PeriodicForceResponse>(server_->port(), "Dispatch.ForcePeriodic", force));
    job.mutable_periodic()->set_enabled(false);
    run(*server_, job);
    force.set_job_id("nightly");
    EXPECT_FALSE(call_rpc<PeriodicForceResponse>(server_->port(), "Dispatch.ForcePeriodic", force));
}

TEST_F(Dispatch, RejectsAScheduleThatNeverFires) {
    JobValidateRequest validate;
    auto& job = *validate.mutable_job();
    job = batch_job("nightly", 1);
    job.mutable_periodic()->add_specs("0 0 30 2 *");
    const auto error = [&] {
        return ask<JobValidateResponse>(server_->port(), "Job.Validate", validate).error();
    };
    EXPECT_NE(error().find("the date does not exist in any year"), std::string::npos) << error();
    job.mutable_periodic()->set_specs(0, "0 0 1 1 * 2020");
    EXPECT_NE(error().find("match no future time"), std::string::npos) << error();
    job.mutable_periodic()->add_specs("@daily");
    EXPECT_EQ(error(), "");
    job.mutable_periodic()->set_time_zone("Mars/Olympus");
    EXPECT_NE(error().find("unknown time zone \"Mars/Olympus\""), std::string::npos) << error();
}

constexpr int64_t kYears = 800 * 24 * kHour;

class Periodic : public CoreTest {
 protected:
    void start_with(const std::string& cron, bool prohibit_overlap = false) {
        start();
        job_ = batch_job("nightly", 1);
        job_.mutable_periodic()->add_specs(cron);
        job_.mutable_periodic()->set_prohibit_overlap(prohibit_overlap);
        model::canonicalize(job_, {});
        put(register_periodic_command());
    }
    cmd::Command register_periodic_command() const {
        auto command = register_job_command();
        command.mutable_job_upsert()->set_is_launched(true);
        return command;
    }
    std::vector<JobPtr> launched() const {
        return core_->store.snapshot()->job_children(job_.namespace_(), job_.id());
    }
    // Returns a command that records a periodic launch `ago` ns in the past, as if the cluster had had no
    // leader since.
    cmd::Command past_launch(int64_t ago) const {
        const auto state = core_->store.snapshot();
        const auto job = state->job(job_.namespace_(), job_.id());
        cmd::Command command;
        auto& launch = *command.mutable_job_launch();
        launch = periodic_launch(runtime_, *job, runtime().unix_now() - ago);
        *launch.mutable_last() = *state->periodic_launches.get(Jobs::key(*job));
        launch.set_parent_modify_index(job->job_modify_index());
        return command;
    }
};

TEST_F(Periodic, IsLaunchedWhenItIsDue) {
    start_with("* * * * * * *");
    ASSERT_TRUE(eventually([&] { return launched().size() >= 2; }));
    const auto first = launched()[0];
    EXPECT_FALSE(first->has_periodic());
    EXPECT_EQ(first->status(), "pending");
    cmd::Command stop;
    stop.mutable_job_deregister()->set_namespace_(job_.namespace_());
    stop.mutable_job_deregister()->set_job_id(job_.id());
    put(stop);
    const size_t count = launched().size();
    advance(kMinute);
    EXPECT_EQ(launched().size(), count);
}

TEST_F(Periodic, CollapsesMissedLaunches) {
    start_with("0 0 1 1 *");
    for (size_t i = 1; i <= 20; ++i) {
        put(past_launch(kYears + static_cast<int64_t>(i) * kSecond));
        log_->lose();
        log_->regain();
        ASSERT_TRUE(eventually([&] { return launched().size() >= 2 * i; })) << i;
        log_->lose();
        log_->regain();
        run_until_idle();
        EXPECT_EQ(launched().size(), 2 * i);
    }
    // A duplicate launch command has no effect.
    const auto twice = past_launch(kSecond);
    put(twice);
    const size_t count = launched().size();
    put(twice);
    EXPECT_EQ(launched().size(), count);
}

// A periodic job that was stored by a release that did not yet launch such jobs must not make up for its
// missed launches after an upgrade.
TEST_F(Periodic, DoesNotCatchUpAfterAnUpgrade) {
    start();
    job_ = batch_job("nightly", 1);
    job_.mutable_periodic()->add_specs("0 0 1 1 *");
    model::canonicalize(job_, {});
    const int64_t before = runtime().unix_now();
    put(register_job_command());
    const auto last = [&] { return core_->store.snapshot()->periodic_launches.get(Jobs::key(job_)); };
    ASSERT_TRUE(eventually([&] { return last() != nullptr; }));
    EXPECT_GE(last()->at(), before);
    EXPECT_TRUE(launched().empty());
}

TEST_F(Periodic, HonorsProhibitOverlap) {
    start_with("0 0 1 1 *", true);
    put(past_launch(kYears));
    ASSERT_TRUE(eventually([&] {
        const auto last = core_->store.snapshot()->periodic_launches.get(Jobs::key(job_));
        return last->at() > runtime().unix_now() - kMinute;
    }));
    EXPECT_EQ(launched().size(), 1u) << "that of before still waits for a node";
}

TEST_F(Periodic, DoesNotCatchUpAfterAScheduleChange) {
    start_with("0 0 1 1 * 2099");
    put(past_launch(kYears));
    job_.mutable_periodic()->set_specs(0, "0 0 1 1 *");
    const int64_t before = runtime().unix_now();
    put(register_periodic_command());
    EXPECT_GE(core_->store.snapshot()->periodic_launches.get(Jobs::key(job_))->at(), before);
    advance(kMinute);
    EXPECT_EQ(launched().size(), 1u);
}

}  // namespace
}  // namespace drover::server
