// SPDX-License-Identifier: Apache-2.0
// Fuzzes the WebSocket handshake frame and the JSON messages of alloc exec.
#include "api/exec/exec_frames.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::api;
    const std::string text(reinterpret_cast<const char*>(data), size);
    (void)read_handshake_frame(text);
    (void)decode_exec_handshake(text);
    if (const auto input = decode_exec_input(text)) (void)encode_exec(*input);
    if (const auto output = decode_exec_output(text)) (void)encode_exec(*output);
    return 0;
}
