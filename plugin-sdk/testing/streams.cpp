// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/streams.h"

#include "plugin-sdk/testing/patience.h"
#include "plugin-sdk/testing/rpc_wire.h"

namespace drover::sdk::testing {

std::unique_ptr<RawRpc> open_stream(const Channel& channel, HostStream stream) {
    const std::string methods[] = {kDriverService + "Fingerprint", kDriverService + "TaskEvents",
                                   "plugin.GRPCStdio.StreamStdio", "plugin.GRPCBroker.StartStream",
                                   kDeviceService + "Fingerprint"};
    const wire::driverpb::TaskEventsRequest empty;  // all of these requests have no fields
    // A deadline would be sent to the plugin, and Go's plugins end the stream at it.
    return std::make_unique<RawRpc>(channel, methods[static_cast<size_t>(stream)],
                                    stream == HostStream::Broker ? nullptr : &empty, 0);
}

HeldStream hold_stream(const Channel& channel, HostStream stream, int64_t hold_ns) {
    const auto call = open_stream(channel, stream);
    eventually([&] { return call->end().has_value(); }, hold_ns);
    return {call->received(), call->end()};
}

}  // namespace drover::sdk::testing
