// SPDX-License-Identifier: Apache-2.0
#include "model/own_fields.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "model/json/json.h"
#include "proto/model/job.pb.h"
#include "proto/model/quota.pb.h"

namespace drover::model {
namespace {

TEST(OwnFields, AreKeptInTheBlockOfTheSameName) {
    Job stored, update;
    ASSERT_TRUE(json::decode(R"({"Priority": 70, "Retention": 5, "TaskGroups": [
        {"Name": "a", "Requeue": false, "MaxRunDuration": 9}, {"Name": "b", "MaxConcurrent": 2},
        {"Name": "removed", "Gang": "g"}]})",
                             stored));
    ASSERT_TRUE(json::decode(
        R"({"Retention": 6, "TaskGroups": [{"Name": "b"}, {"Name": "c"}, {"Name": "a"}]})", update));
    Job expected = update;
    expected.mutable_task_groups(0)->set_max_concurrent(2);
    expected.mutable_task_groups(2)->set_requeue(false);
    const auto [kept, removed] = keep_own_fields(stored, update, {"MaxRunDuration"});
    EXPECT_EQ(removed, std::set<std::string>{"gang"});
    EXPECT_EQ(join({kept.begin(), kept.end()}, " "), "max_concurrent requeue");
    EXPECT_EQ(update.DebugString(), expected.DebugString());
}

TEST(OwnFields, IncludeEverySettingWithAFeatureLevel) {
    std::set<const google::protobuf::Descriptor*> seen;
    for (std::vector pending = {Job::descriptor(), QuotaSpec::descriptor()}; !pending.empty();) {
        const auto* type = pending.back();
        pending.pop_back();
        if (type == nullptr || !seen.insert(type).second) continue;
        for (int i = 0; i < type->field_count(); ++i) {
            const auto& options = type->field(i)->options();
            if (options.GetExtension(not_in_nomad) || options.GetExtension(server_set)) continue;
            EXPECT_FALSE(options.HasExtension(feature)) << type->field(i)->full_name();
            pending.push_back(type->field(i)->message_type());
        }
    }
}

}  // namespace
}  // namespace drover::model
