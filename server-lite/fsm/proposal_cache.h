// SPDX-License-Identifier: Apache-2.0
// Caches the commands that this server has proposed. The FSM takes them from here, which saves parsing them
// on the log thread, the bottleneck of all writes. Thread-safe.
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

    // Caches `command`, to which `bytes` must parse (model::exact_bytes). Returns a nonzero ticket.
    uint64_t keep(std::string bytes, Command command);
    // Removes the entry, taken or not. Returns the command, so that the caller chooses which thread frees it.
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
