// SPDX-License-Identifier: Apache-2.0
// Fuzzes the bbolt reader and the decoding of a Nomad client's records.
#include "migrate/node/nomad_client.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    (void)drover::migrate::decode_nomad_client({reinterpret_cast<const char*>(data), size});
    return 0;
}
