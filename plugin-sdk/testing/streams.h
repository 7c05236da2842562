// SPDX-License-Identifier: Apache-2.0
// The streams that a host opens and leaves open for as long as the plugin lives: whether a plugin holds them.
// Private to the suite.
#pragma once
#include <cstdint>
#include <memory>
#include <optional>

#include "plugin-sdk/testing/rpc.h"

namespace drover::sdk::testing {

enum class HostStream { Fingerprint, TaskEvents, Stdio, Broker, DeviceFingerprint };

std::unique_ptr<RawRpc> open_stream(const Channel& channel, HostStream stream);

struct HeldStream {
    int64_t messages = 0;
    std::optional<Error> ended;  // none: it was still open in the end. Code::Ok: ended without an error
};
// Opens it, reads for that long (see patience.h), cancels.
HeldStream hold_stream(const Channel& channel, HostStream stream, int64_t hold_ns);

}  // namespace drover::sdk::testing
