// SPDX-License-Identifier: Apache-2.0
// Tests required_level() with a test schema whose fields need feature levels that do not exist yet.
#include "model/feature_level.h"

#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "proto/model/options.pb.h"

namespace drover::model {
namespace {

RequiredLevel level_of_future_spec(const std::string& text) {
    google::protobuf::FileDescriptorProto file;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(R"(
        name: "future.proto" syntax: "proto3"
        message_type {
          name: "Spec"
          field { name: "count" number: 1 type: TYPE_INT32 }
          field { name: "queue" number: 2 type: TYPE_STRING options { [drover.model.feature] { level: 9 } } }
          field { name: "image" number: 3 type: TYPE_STRING
                  options { [drover.model.feature] { level: 7 client: true } } }
          field { name: "child" number: 4 type_name: "Spec" }
          field { name: "tasks" number: 5 type_name: "Spec" label: LABEL_REPEATED }
        })",
                                                              &file));
    google::protobuf::DescriptorPool pool;
    google::protobuf::DynamicMessageFactory factory;
    const std::unique_ptr<google::protobuf::Message> spec(
        factory.GetPrototype(pool.BuildFile(file)->message_type(0))->New());
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, spec.get()));
    return required_level(*spec);
}

TEST(RequiredLevel, IgnoresUnsetFields) {
    const auto required = level_of_future_spec("count: 3 tasks { image: '' }");
    EXPECT_EQ(required.server, kBaseFeatureLevel);
    EXPECT_EQ(required.client, kBaseFeatureLevel);
}

TEST(RequiredLevel, FindsTheHighestLevelsAtAnyDepth) {
    const auto required =
        level_of_future_spec("child { queue: 'q' } tasks {} tasks { child { image: 'i' } }");
    EXPECT_EQ(required.server, 9u);
    EXPECT_EQ(required.feature, "Spec.queue");
    EXPECT_EQ(required.client, 7u);
}

}  // namespace
}  // namespace drover::model
