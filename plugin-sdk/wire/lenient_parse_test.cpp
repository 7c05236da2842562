// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/wire/lenient_parse.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "plugin-sdk/wire/device_wire.h"

namespace drover::sdk::wire {
namespace {

// Serializes the message with a Latin-1 degree sign in place of each "^".
std::string with_latin1(const google::protobuf::Message& message) {
    return replace_all(message.SerializeAsString(), "^", "\xb0");
}

TEST(LenientParse, RepairsNestedTextAndMapKeys) {
    devicepb::FingerprintResponse sent, read;
    auto& group = *sent.add_device_group();
    group.set_replicas(3);
    group.add_devices()->set_health_description("fine °");
    group.add_devices()->set_health_description("85^C");
    (*group.mutable_attributes())["^"].set_string_val("a^");
    ASSERT_EQ(parse_leniently(with_latin1(sent), read), Parsed::Repaired);
    EXPECT_EQ(read.device_group(0).replicas(), 3);
    EXPECT_EQ(read.device_group(0).devices(0).health_description(), "fine °");
    EXPECT_EQ(read.device_group(0).devices(1).health_description(), "85\uFFFDC");
    EXPECT_EQ(read.device_group(0).attributes().at("\uFFFD").string_val(), "a\uFFFD");
}

TEST(LenientParse, LeavesBytesFieldsUnchanged) {
    driverpb::StartTaskResponse sent, read;
    sent.mutable_handle()->set_driver_state("^");
    EXPECT_EQ(parse_leniently(with_latin1(sent), read), Parsed::Intact);
    sent.set_driver_error_msg("^");
    EXPECT_EQ(parse_leniently(with_latin1(sent), read), Parsed::Repaired);
    EXPECT_EQ(read.handle().driver_state(), "\xb0");
}

TEST(LenientParse, RefusesTruncatedAndTooDeepMessages) {
    devicepb::StatsResponse sent, read;
    auto* object = (*sent.add_groups()->mutable_instance_stats())["a"].mutable_stats();
    EXPECT_EQ(parse_leniently(sent.SerializeAsString().substr(0, 4), read), Parsed::Malformed);
    for (int i = 0; i < 200; ++i) object = &(*object->mutable_nested())["x"];
    EXPECT_EQ(parse_leniently(sent.SerializeAsString(), read), Parsed::Malformed);
}

}  // namespace
}  // namespace drover::sdk::wire
