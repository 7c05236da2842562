// SPDX-License-Identifier: Apache-2.0
// Parses everything that a guest sends: its channel and its console. The guest is untrusted, so all buffers
// are bounded. There is no I/O here.
#pragma once
#include <functional>
#include <map>

#include "drivers/microvm/channel.h"
#include "drover/types.h"

namespace drover::microvm {

// Returns the payload of an Exit frame, with its text shortened and made printable.
Result<sdk::ExitResult> parse_exit(std::string_view payload);

class GuestOutput {
 public:
    // A window in frames of one byte fits.
    static constexpr size_t kSessionBytesMax = 16 * kWindowBytes;

    // Returns an error if the guest breaks the protocol. Ignores what follows the task's exit.
    Status receive(std::string_view bytes);

    // Gets the frames of returned files. Without it, they break the protocol.
    std::function<Status(const Frame&)> on_file;

    bool booted = false, started = false;
    std::optional<sdk::ExitResult> exit;
    // The task's stdout and stderr. The caller removes what it has written, and acknowledges that.
    std::string logs[2];
    // The frames for each `exec` session, with the session number 0. The caller adds and removes the entries.
    std::map<uint32_t, std::string> sessions;

 private:
    Status handle(const Frame& frame);

    FrameReader reader_;
};

// Keeps the end of the console, which explains a VM that ended without reporting the task's exit.
class Console {
 public:
    static constexpr size_t kBytesMax = 16 << 10;

    void append(std::string_view bytes);
    // Returns true if the guest's kernel has stopped. Firecracker keeps running after that.
    bool halted() const;
    // Returns the task's result. `otherwise` is the cause if the console shows none.
    sdk::ExitResult failure(const std::string& otherwise) const;
    const std::string& text() const { return text_; }  // printable ASCII and newlines

 private:
    std::string text_;
};

}  // namespace drover::microvm
