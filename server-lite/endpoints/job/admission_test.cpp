// SPDX-License-Identifier: Apache-2.0
// Tests request validation that depends on the schema, or on states that only an older version or a race
// produces.
#include <gtest/gtest.h>

#include "model/server_fields.h"
#include "server-lite/endpoints/job/job_admission.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/fsm/apply_access.h"

namespace drover::server {
namespace {

TEST(ServerFields, AreClearedAtAnyDepth) {
    cluster::JobRegisterRequest request;
    request.set_job_modify_index(7);  // users may set the check-and-set index
    request.mutable_job()->add_task_groups();
    auto& scaling = *request.mutable_job()->add_task_groups()->mutable_scaling();
    scaling.set_max(3);
    const auto clean = request.DebugString();
    EXPECT_FALSE(model::has_server_fields(request));

    (*scaling.mutable_target())["Task"] = "other";
    EXPECT_TRUE(model::has_server_fields(request));
    request.mutable_job()->set_parent_id("pay");
    request.mutable_job()->mutable_version_tag()->set_name("golden");
    model::clear_server_fields(request);
    EXPECT_EQ(request.DebugString(), clean);
}

TEST(ServerFields, OnlyARealChildKeepsItsParent) {
    for (const auto& [id, parent] : {std::pair{"pay/periodic-1", "pay"}, {"payroll", ""}}) {
        model::Job job;
        job.set_namespace_("default");
        job.set_id(id);
        job.set_parent_id("pay");
        State state;
        state.jobs.put(std::make_shared<const model::Job>(job));
        job.set_parent_id("other");
        keep_parent(state, job);
        EXPECT_EQ(job.parent_id(), parent);
    }
}

TEST(TokenSecrets, TheFsmRefusesADuplicateOnceAllServersDo) {
    State state;
    const auto put = [](const char* accessor) {
        cmd::Command command;
        auto& token = *command.mutable_access_change()->add_tokens();
        token.set_accessor_id(accessor);
        token.set_secret_id("same");
        return command;
    };
    const auto applies = [&](const cmd::Command& command) {
        Changes changes;
        return apply_command(state, state.index + 1, command, changes).has_value();
    };
    ASSERT_TRUE(applies(put("a")));
    EXPECT_FALSE(check_token_change(state, put("b").access_change()));
    EXPECT_TRUE(applies(put("b"))) << "as on an older server";

    auto features = std::make_shared<cmd::FeatureLevel>();
    features->set_level(2);
    state.features = features;
    EXPECT_FALSE(applies(put("c")));
    EXPECT_TRUE(applies(put("b"))) << "an existing duplicate can still be updated";
    auto replicated = put("c");
    replicated.mutable_access_change()->set_copied(true);
    EXPECT_TRUE(applies(replicated)) << "replication from another region must not stall";
}

}  // namespace
}  // namespace drover::server
