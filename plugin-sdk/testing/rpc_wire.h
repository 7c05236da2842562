// SPDX-License-Identifier: Apache-2.0
// Names the protocol's methods, and converts their responses to the SDK's types.
#pragma once
#include "plugin-sdk/testing/rpc.h"
#include "plugin-sdk/wire/device_wire.h"

namespace drover::sdk::testing {

inline const std::string kBaseService = "hashicorp.nomad.plugins.base.proto.BasePlugin.";
inline const std::string kDriverService = "hashicorp.nomad.plugins.drivers.proto.Driver.";
inline const std::string kDeviceService = "hashicorp.nomad.plugins.device.DevicePlugin.";

template <class T, class Response>
Result<T> from_response(const RawRpc::Message& message) {
    if constexpr (std::is_void_v<T>)
        return {};
    else if constexpr (std::is_same_v<T, Response>)
        return static_cast<const Response&>(message);
    else
        return wire::from_proto(static_cast<const Response&>(message));
}

// Starts a call. Without `timeout_ns`, it has the channel's deadline.
template <class T = void, class Response = T>
std::unique_ptr<Rpc<T>> begin_rpc(const Channel& channel, const std::string& method,
                                  const RawRpc::Message& request, std::optional<int64_t> timeout_ns = {}) {
    return std::make_unique<Rpc<T>>(channel, method, request, timeout_ns.value_or(channel.timeout_ns),
                                    from_response<T, Response>);
}

template <class T = void, class Response = T>
Result<T> call_rpc(const Channel& channel, const std::string& method, const RawRpc::Message& request,
                   std::optional<int64_t> timeout_ns = {}) {
    return begin_rpc<T, Response>(channel, method, request, timeout_ns)->result();
}

}  // namespace drover::sdk::testing
