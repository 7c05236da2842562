// SPDX-License-Identifier: Apache-2.0
// Tests when an explicit constraint in a job replaces one that drover would add implicitly.
#include <algorithm>

#include <gtest/gtest.h>

#include "model/canonicalize.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

// In each case, `replaced_at` names the block (such as group or task) where an explicit constraint must be
// placed to replace the implied one. The expected values were observed with Nomad 1.11.3.
TEST(Canonicalize, AnExplicitConstraintReplacesAnImpliedOneAtTheSameLevel) {
    struct Case {
        std::string group, attribute, replaced_at;
    };
    const Case cases[] = {
        {R"("Services":[{}],"Tasks":[{}])", "consul.version", "group"},
        {R"("Tasks":[{"Services":[{}]}])", "consul.version", "task"},
        {R"("Tasks":[{"Vault":{}}])", "vault.version", "group"},
        {R"("Tasks":[{"Secrets":[{"Provider":"p"}]}])", "plugins.secrets.p.version", "group"},
        {R"("Networks":[{"Mode":"bridge"}],"Tasks":[{}])", "plugins.cni.version.portmap", "group"},
        {R"("Services":[{"Provider":"nomad"}],"Tasks":[{}])", "nomad.service_discovery", ""},
        {R"("Tasks":[{"KillSignal":"SIGINT"}])", "os.signals", ""},
        {R"("Tasks":[{"Identities":[{"Name":"x"}]}])", "nomad.version", ""},
    };
    for (const auto& test : cases) {
        for (const std::string_view level : {"job", "group", "task"}) {
            Job job;
            ASSERT_TRUE(json::decode(R"({"ID":"j","TaskGroups":[{)" + test.group + "}]}", job));
            auto& group = *job.mutable_task_groups(0);
            auto* own = level == "job"     ? job.add_constraints()
                        : level == "group" ? group.add_constraints()
                                           : group.mutable_tasks(0)->add_constraints();
            const auto target = "${attr." + test.attribute + "}";
            own->set_l_target(target);
            own->set_operand("!=");
            own->set_r_target("x");
            canonicalize(job);
            canonicalize(job);  // a second call must not duplicate the implied constraint
            const auto implied = std::ranges::count_if(group.constraints(), [&](const auto& constraint) {
                return constraint.l_target() == target && constraint.operand() != "!=";
            });
            EXPECT_EQ(implied, level == test.replaced_at ? 0 : 1) << test.group << " at " << level;
        }
    }
}

}  // namespace
}  // namespace drover::model
