// SPDX-License-Identifier: Apache-2.0
// Whatever is accepted must serialize to a message that needs no repair.
#include "base/result.h"
#include "plugin-sdk/wire/lenient_parse.h"
#include "proto/plugin/device.pb.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using drover::sdk::wire::parse_leniently, drover::sdk::wire::Parsed;
    hashicorp::nomad::plugins::device::StatsResponse message;  // has maps, and nests to any depth
    if (parse_leniently({reinterpret_cast<const char*>(data), size}, message) == Parsed::Malformed) return 0;
    DROVER_ASSERT(parse_leniently(message.SerializeAsString(), message) == Parsed::Intact);
    return 0;
}
