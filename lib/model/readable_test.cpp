// SPDX-License-Identifier: Apache-2.0
// Tests that serialized messages can always be parsed again, even if a string holds invalid UTF-8.
#include "model/readable.h"

#include <google/protobuf/util/message_differencer.h>
#include <gtest/gtest.h>

#include "model/wire_fields.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

TEST(Readable, RepairsInvalidUtf8InAnyField) {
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

TEST(WireFields, AcceptsTheSamePrefixesAsProtobuf) {
    google::protobuf::UnknownFieldSet fields, parsed;
    auto& group = *fields.AddGroup(1);
    for (auto* set : {&fields, &group, group.AddGroup(1)}) {
        set->AddVarint(2, UINT64_MAX);
        set->AddFixed32(3, 1);
        set->AddFixed64(4, 1);
        set->AddLengthDelimited(5, "text");
    }
    std::string bytes;
    ASSERT_TRUE(fields.SerializeToString(&bytes));
    add_wire_text(bytes, 300, "last");
    EXPECT_EQ(wire_text(bytes, 300), "last");
    for (; !bytes.empty(); bytes.pop_back())
        EXPECT_EQ(each_wire_field(bytes, [](const WireField&) {}), parsed.ParseFromString(bytes))
            << bytes.size();
    EXPECT_FALSE(each_wire_field(std::string(1'000'000, '\x0b'), [](const WireField&) {})) << "nested groups";
}

}  // namespace
}  // namespace drover::model
