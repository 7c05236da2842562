// SPDX-License-Identifier: Apache-2.0
// Proposals: the commands that this server has put into the log, as the objects that they were. Fsm takes
// them from here, so the thread of the log, for which all writes wait, need not parse them. Thread-safe.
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

    // `bytes` parse to `command` (model::exact_bytes). Answers a ticket, never 0.
    uint64_t keep(std::string bytes, Command command);
    // Whether it was taken or not. Answers what is left of it, so that the caller chooses who frees it.
    Command forget(uint64_t ticket);
    // Each command is given once. Null: these bytes have to be parsed.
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
