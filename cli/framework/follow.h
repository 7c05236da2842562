// SPDX-License-Identifier: Apache-2.0
// For verbs that follow something until it ends: questions that outlast a restart of the server, and text
// that renews itself on a terminal.
#pragma once
#include <string>
#include <string_view>
#include <thread>

#include "base/clock.h"
#include "base/result.h"
#include "cli/framework/command.h"

namespace drover::cli {

// A restart of the server ends nothing of what is followed: it is asked again until it is back, for a minute
// at most.
template <class Ask>
auto outlast_restart(Ask ask) {
    const int64_t end = mono_now() + kMinute;
    for (int64_t pause = 100 * kMillisecond;; pause = std::min(2 * pause, 2 * kSecond)) {
        auto answer = ask();
        if (answer || mono_now() > end) return answer;
        // Internal: an agent answers that it reaches no server.
        if (const Code code = answer.error().code(); code != Code::Unavailable && code != Code::Internal)
            return answer;
        std::this_thread::sleep_for(std::chrono::nanoseconds(pause));
    }
}

// Redraws where the cursor can be moved; else every block stands below the last one, behind `separator`.
class BlockPrinter {
 public:
    BlockPrinter(Streams& io, std::string separator) : io_(io), separator_(std::move(separator)) {}

    void print(std::string_view of_users);
    // Stays: the next block stands below it.
    void note(std::string_view text);

 private:
    Streams& io_;
    const std::string separator_;
    std::string last_;
};

}  // namespace drover::cli
