// SPDX-License-Identifier: Apache-2.0
// Tests that the response to a repeated write describes that write, although others have followed it.
#include "base/uuid.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/dispatch.pb.h"
#include "proto/cluster/job_versions.pb.h"
#include "proto/cluster/scaling.pb.h"
#include "server-lite/core.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;

class RepeatedWrite : public ::testing::Test {
 protected:
    template <class Response, class Request>
    Result<Response> send(std::string_view method, Request request, const std::string& id = "") {
        testing::advance(kMillisecond);
        request.mutable_write()->set_request_id(id);
        return testing::call_rpc<Response>(server_->port(), method, request);
    }
    // Sends the request, runs `meanwhile`, and expects the same response to a duplicate.
    template <class Response, class Request>
    void expect_same_response(std::string_view method, const Request& request,
                              const std::function<void()>& meanwhile) {
        const auto id = new_uuid();
        const auto first = send<Response>(method, request, id);
        ASSERT_TRUE(first) << first.error().message();
        meanwhile();
        const auto second = send<Response>(method, request, id);
        ASSERT_TRUE(second) << second.error().message();
        EXPECT_EQ(second->DebugString(), first->DebugString());
    }
    void register_web(int64_t count) { testing::run(*server_, testing::batch_job("web", count)); }
    VariableWriteResponse write(const VariableWriteRequest& request, const std::string& id = "") {
        return send<VariableWriteResponse>("Variable.Write", request, id).value();
    }
    static VariableWriteRequest variable(const std::string& value) {
        VariableWriteRequest request;
        request.mutable_variable()->set_path("a");
        (*request.mutable_variable()->mutable_items())["k"] = value;
        return request;
    }

    std::unique_ptr<Server> server_ = testing::start();
};

TEST_F(RepeatedWrite, OfAVariableHasItsOwnIndexAndTime) {
    expect_same_response<VariableWriteResponse>("Variable.Write", variable("mine"),
                                                [&] { write(variable("later")); });
}

TEST_F(RepeatedWrite, OfALockHasNothingOfTheNextHolder) {
    write(variable("first"));
    VariableWriteRequest lock;
    lock.mutable_variable()->set_path("a");
    lock.set_action(VariableWriteRequest::LOCK);
    const auto id = new_uuid();
    const auto held = write(lock, id).variable();
    auto unlock = lock;
    unlock.set_action(VariableWriteRequest::UNLOCK);
    unlock.mutable_variable()->mutable_lock()->set_id(held.lock().id());
    ASSERT_FALSE(write(unlock).conflict());
    auto next = variable("later");
    next.set_action(VariableWriteRequest::LOCK);
    next.mutable_variable()->mutable_lock()->set_ttl(kHour);
    ASSERT_FALSE(write(next).conflict());

    auto expected = held;
    expected.clear_items();
    EXPECT_EQ(write(lock, id).variable().DebugString(), expected.DebugString());
}

TEST_F(RepeatedWrite, OfAJobHasItsOwnModifyIndex) {
    JobRegisterRequest request;
    *request.mutable_job() = testing::batch_job("web", 1);
    expect_same_response<JobRegisterResponse>("Job.Register", request, [&] { register_web(2); });
    *request.mutable_job() = testing::batch_job("web", 2);  // creates no version
    expect_same_response<JobRegisterResponse>("Job.Register", request, [&] { register_web(3); });

    JobScaleRequest scale;
    scale.set_job_id("web");
    scale.set_count(4);
    (*scale.mutable_target())["Group"] = request.job().task_groups(0).name();
    expect_same_response<JobRegisterResponse>("Scaling.Scale", scale, [&] { register_web(5); });

    JobDeregisterRequest stop;
    stop.set_job_id("web");
    expect_same_response<JobDeregisterResponse>("Job.Deregister", stop, [&] { register_web(6); });
}

TEST_F(RepeatedWrite, OfATagHasItsOwnTime) {
    register_web(1);
    JobTagRequest tag;
    tag.set_job_id("web");
    tag.set_name("good");
    expect_same_response<JobTagResponse>("JobVersions.Tag", tag,
                                         [&] { EXPECT_TRUE(send<JobTagResponse>("JobVersions.Tag", tag)); });
}

TEST_F(RepeatedWrite, OfANodeHasItsOwnIndexAndEvaluations) {
    NodeRegisterRequest registration;
    *registration.mutable_node() = testing::node();
    ASSERT_TRUE(testing::call_rpc<NodeHeartbeatResponse>(server_->port(), "Node.Register", registration));
    testing::run(*server_, testing::job("everywhere", "system", 1));
    NodeUpdateEligibilityRequest open;
    open.set_node_id(registration.node().id());
    auto close = open;
    open.set_eligibility("eligible");
    close.set_eligibility("ineligible");
    const auto make_ineligible = [&] {
        EXPECT_TRUE(send<NodeUpdateResponse>("Node.UpdateEligibility", close));
    };
    make_ineligible();
    expect_same_response<NodeUpdateResponse>("Node.UpdateEligibility", open, make_ineligible);
}

TEST_F(RepeatedWrite, IsAnErrorIfItsResultIsGone) {
    auto parent = testing::batch_job("convert", 1);
    parent.mutable_parameterized_job();
    testing::run(*server_, parent);
    JobDispatchRequest dispatch;
    dispatch.set_job_id("convert");
    JobDeregisterRequest purge;
    purge.set_job_id(send<JobDispatchResponse>("Dispatch.Job", dispatch, "d").value().dispatched_job_id());
    purge.set_purge(true);
    ASSERT_TRUE(send<JobDeregisterResponse>("Job.Deregister", purge));
    const auto repeated = send<JobDispatchResponse>("Dispatch.Job", dispatch, "d");
    ASSERT_FALSE(repeated);
    EXPECT_TRUE(repeated.error().message().starts_with("the request was applied at index"));
}

TEST_F(RepeatedWrite, IsRefusedOnceItsIdMayHaveBeenDropped) {
    auto request = variable("mine");
    request.mutable_write()->set_request_time(testing::simulation().unix_now());
    write(request, "w");
    testing::advance(2 * kMinute);
    write(variable("later"));
    const auto late = send<VariableWriteResponse>("Variable.Write", request, "w");
    ASSERT_FALSE(late);
    EXPECT_TRUE(late.error().message().starts_with("the request ID has expired"));
}

}  // namespace
}  // namespace drover::server
