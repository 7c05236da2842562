// SPDX-License-Identifier: Apache-2.0
// Goal: bytes for the log or another process can always be parsed, and exact ones give the same message.
#include "model/readable.h"

#include <google/protobuf/util/message_differencer.h>
#include <gtest/gtest.h>

#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

TEST(Readable, MendsATextThatIsNoUtf8WhereverItIs) {
    const google::protobuf::LogSilencer quiet;
    using Put = void (*)(Allocation&, const std::string&);
    for (const Put put : std::initializer_list<Put>{
             [](Allocation& a, const std::string& text) { a.set_name(text); },
             [](Allocation& a, const std::string& text) { a.add_preempted_allocations(text); },
             [](Allocation& a, const std::string& text) { (*a.mutable_services())[text] = "key"; },
             [](Allocation& a, const std::string& text) {
                 (*(*a.mutable_task_states())["t"].add_events()->mutable_details())["value"] = text;
             }}) {
        Allocation good, bad, again;
        put(good, "gr\u00fc\u00df");
        ASSERT_TRUE(again.ParseFromString(exact_bytes(good).value()));
        EXPECT_TRUE(google::protobuf::util::MessageDifferencer::Equals(good, again));
        put(bad, "gr\xfc\xdf");
        EXPECT_FALSE(exact_bytes(bad)) << good.ShortDebugString();
        EXPECT_TRUE(again.ParseFromString(readable_bytes(bad).value())) << good.ShortDebugString();
    }
}

TEST(Readable, LeavesBytesAsTheyAre) {
    StreamFrame frame;
    frame.set_data("\xff\xfe");
    EXPECT_EQ(exact_bytes(frame), frame.SerializeAsString());
}

}  // namespace
}  // namespace drover::model
