// SPDX-License-Identifier: Apache-2.0
// Helpers for monitoring commands: requests that survive a server restart, and output that is redrawn in
// place.
#pragma once
#include <string>
#include <string_view>
#include <thread>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/result.h"
#include "cli/framework/command.h"

namespace drover::cli {

// Retries a request for up to a minute while the server is unavailable, for example during a restart.
template <class Request>
auto retry_while_unavailable(Request request) {
    const int64_t end = mono_now() + kMinute;
    for (Backoff backoff(100 * kMillisecond, 2 * kSecond);;) {
        auto response = request();
        if (response || mono_now() > end) return response;
        // An agent that cannot reach any server responds with Code::Internal.
        if (const Code code = response.error().code(); code != Code::Unavailable && code != Code::Internal)
            return response;
        std::this_thread::sleep_for(std::chrono::nanoseconds(backoff.next()));
    }
}

// Redraws a block of text in place on a terminal. Elsewhere, appends each block after `separator`.
class BlockPrinter {
 public:
    BlockPrinter(Streams& io, std::string separator) : io_(io), separator_(std::move(separator)) {}

    void print(std::string_view untrusted_text);
    // Prints text that is not overwritten by the next block.
    void note(std::string_view text);

 private:
    Streams& io_;
    const std::string separator_;
    std::string last_;
};

}  // namespace drover::cli
