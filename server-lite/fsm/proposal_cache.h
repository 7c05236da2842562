// SPDX-License-Identifier: Apache-2.0
// Caches the commands that this server has proposed, so that the FSM need not parse them again. That saves
// time on the thread that applies log entries, which is the bottleneck of all writes. Thread-safe.
#pragma once
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

namespace drover::cmd {
class Command;
}  // namespace drover::cmd

namespace drover::server {

class ProposalCache {
 public:
    using Command = std::shared_ptr<cmd::Command>;

    // Caches `command` under its serialized form, `bytes` (see model::exact_bytes). Returns a nonzero ticket
    // to pass to forget().
    uint64_t keep(std::string bytes, Command command);
    // Removes the entry, whether or not take() has returned it. Returns the command, so that the caller
    // chooses which thread frees it.
    Command forget(uint64_t ticket);
    // Returns the cached command for these bytes, at most once, or null if they must be parsed.
    Command take(std::string_view bytes);

 private:
    struct Kept {
        std::string bytes;
        Command command;
    };
    std::mutex mutex_;
    std::map<uint64_t, Kept> waiting_, taken_;  // by ticket
    uint64_t tickets_ = 0;
};

}  // namespace drover::server
