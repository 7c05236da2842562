// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parsing and conversion of plugins' responses. The first byte selects the type. Whatever is
// accepted must serialize to a message that needs no repair.
#include "base/result.h"
#include "plugin-sdk/wire/device_wire.h"
#include "plugin-sdk/wire/lenient_parse.h"

namespace {

using namespace drover::sdk::wire;

template <class Response>
void convert(const std::string& bytes) {
    Response message;
    if (parse_leniently(bytes, message) == Parsed::Malformed) return;
    static_cast<void>(from_proto(message));
    DROVER_ASSERT(parse_leniently(message.SerializeAsString(), message) == Parsed::Intact);
}

constexpr std::array kConverters{
    convert<basepb::PluginInfoResponse>,      convert<devicepb::FingerprintResponse>,
    convert<devicepb::ReserveResponse>,       convert<devicepb::StatsResponse>,
    convert<driverpb::CreateNetworkResponse>, convert<driverpb::DriverCapabilities>,
    convert<driverpb::DriverTaskEvent>,       convert<driverpb::ExecTaskResponse>,
    convert<driverpb::FingerprintResponse>,   convert<driverpb::InspectTaskResponse>,
    convert<driverpb::StartTaskResponse>,     convert<driverpb::TaskStats>,
    convert<driverpb::WaitTaskResponse>,      convert<hclspecpb::Spec>};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    if (size > 0)
        kConverters[data[0] % kConverters.size()]({reinterpret_cast<const char*>(data) + 1, size - 1});
    return 0;
}
