// SPDX-License-Identifier: Apache-2.0
#include "model/expression_budget.h"

#include <gtest/gtest.h>

#include "model/next_launch.h"
#include "model/validate.h"
#include "model/volumes.h"
#include "proto/model/host_volume.pb.h"
#include "proto/model/job.pb.h"

namespace drover::model {
namespace {

template <class Rule>
void set_regexp(Rule* rule, const std::string& pattern) {
    rule->set_l_target("${meta.a}");
    rule->set_operand("regexp");
    rule->set_r_target(pattern);
}

void expect_limit(const Status& status, const std::string& limit) {
    ASSERT_FALSE(status) << limit;
    EXPECT_NE(status.error().message().find(limit), std::string::npos) << status.error().message();
}

TEST(ExpressionBudget, PatternsOfAllLevelsAddUp) {
    const std::string large = R"(\pL{70})";  // five of these fit the budget
    Job job;
    auto& group = *job.add_task_groups();
    auto& task = *group.add_tasks();
    auto& device = *task.mutable_resources()->add_devices();
    EXPECT_FALSE(has_expressions(job));
    set_regexp(job.add_constraints(), large);
    set_regexp(job.add_affinities(), large);
    set_regexp(group.add_constraints(), large);
    set_regexp(task.add_affinities(), large);
    set_regexp(device.add_constraints(), large);
    EXPECT_TRUE(has_expressions(job));
    EXPECT_TRUE(check_size(job));
    set_regexp(device.add_otherwise()->add_constraints(), large);
    expect_limit(check_size(job), "limit of 500000 instructions");
}

TEST(ExpressionBudget, EveryGroupOfTheLargestJobCanHaveAPattern) {
    Job job;
    for (int i = 0; i < 10'000; ++i)
        set_regexp(job.add_task_groups()->add_constraints(), "^(web|api)-[0-9]{1,3}$");
    EXPECT_TRUE(check_size(job));
}

TEST(ExpressionBudget, AppliesToVolumes) {
    HostVolume volume;
    set_regexp(volume.add_constraints(), R"(\pL{300})");
    expect_limit(validate_volume(volume), "limit of 2 MiB");
}

TEST(ExpressionBudget, CronsAreLimitedAtSubmissionOnly) {
    Job job;
    for (int i = 0; i < 1000; ++i) job.mutable_periodic()->add_specs("@daily");
    EXPECT_TRUE(check_size(job));
    job.mutable_periodic()->add_specs("@hourly");
    expect_limit(check_size(job), "the limits are 1000 and");
    EXPECT_EQ(next_launch(job.periodic(), 0).value(), 3600'000'000'000);
}

}  // namespace
}  // namespace drover::model
