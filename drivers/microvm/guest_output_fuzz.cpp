// SPDX-License-Identifier: Apache-2.0
// Feeds arbitrary bytes to the parsers of a guest's channel and console.
#include "drivers/microvm/guest_output.h"
#include "drivers/microvm/returned_files.h"
#include "drivers/microvm/system.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::microvm;
    const std::string_view bytes(reinterpret_cast<const char*>(data), size);
    GuestOutput guest;
    guest.sessions[1];
    char dir[] = "/tmp/microvm-fuzz-XXXXXX";
    DROVER_ASSERT(::mkdtemp(dir) != nullptr);
    ReturnedFiles files(std::move(*drover::Directory::open(dir)), "t", kChunkBytes);
    guest.on_file = [&](const Frame& frame) { return files.receive(frame); };
    const size_t step = size == 0 ? 1 : data[size - 1] + 1U;
    for (size_t at = 0; at < size && guest.receive(bytes.substr(at, step)); at += step) {
        DROVER_ASSERT(guest.logs[0].size() + guest.logs[1].size() <= kWindowBytes);
        DROVER_ASSERT(guest.sessions.size() == 1 &&
                      guest.sessions[1].size() <= GuestOutput::kSessionBytesMax);
    }
    DROVER_ASSERT(delete_tree(dir).has_value());
    Console console;
    console.append(bytes);
    DROVER_ASSERT(console.text().size() <= Console::kBytesMax && !console.failure("ended").successful());
    return 0;
}
