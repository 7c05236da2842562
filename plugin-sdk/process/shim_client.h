// SPDX-License-Identifier: Apache-2.0
// One task directory seen from the plugin: its records, its shim's socket, starting a shim in it. Stateless but for the
// server that shims come from, blocking for as long as each call says; ProcessHost builds the rest on it.
#pragma once
#include <mutex>
#include <string>
#include <vector>

#include "base/fd.h"
#include "base/result.h"
#include "base/sys/shim_wire.h"

namespace drover::sdk {

// The shim binary carried in this library, put into `state_dir`/.shim-<hash> unless it is there; several
// plugins may do so at once.
Result<std::string> materialise_shim(const std::string& state_dir);

// How far the task in this directory is. NotFound: it has not run, or only until the machine was restarted.
Result<shim::Record> read_record(int dir_fd);
// The same, when it has ended.
Result<shim::Record> read_end(int dir_fd);
// Puts the records on disk. Blocks for as long as that takes; fine when the task was destroyed.
Status sync_records(int dir_fd);
// As if the task had never run.
void forget_records(int dir_fd);

// The process that shims are forked from (plugin-sdk/shim/main.cpp): started with the first of them, anew
// when it was killed, and gone with this object. Any thread.
class ShimServer {
 public:
    // `join_files`: it writes "0" to them, to leave this process's cgroups.
    ShimServer(std::string shim, std::vector<std::string> join_files)
        : shim_(std::move(shim)), join_files_(std::move(join_files)) {}

    struct Started {
        // Yields one Record (see await_record), or an end of file when the shim died or was never forked, and later a
        // frame with the task's end (shim_wire.h, kStarterId).
        UniqueFd socket;
        uint64_t server = 0;  // which one got the order
    };
    // Starts a shim for the directory. `pidfd` (or -1) is handed to an adopting shim.
    Result<Started> start(shim::Verb verb, const std::string& dir, int pidfd = -1);
    // It was killed, perhaps with orders that it had not carried out. Takes a moment to say no.
    bool died(uint64_t server);

 private:
    Result<UniqueFd> launch() const;

    const std::string shim_;
    const std::vector<std::string> join_files_;
    std::mutex mutex_;
    UniqueFd orders_;
    uint64_t servers_ = 0;  // launched so far
};
Result<shim::Record> await_record(int fd, int64_t timeout_ns);

// True while a shim lives in the directory (it holds the lock).
bool shim_alive(int dir_fd);
// Takes the lock that a living shim holds: with it in hand no shim starts or adopts here. Returns the task's file, made
// when missing. Unavailable when it is still held after the timeout.
Result<UniqueFd> lock_task_dir(int dir_fd, int64_t timeout_ns);
// Unavailable: nobody listens.
Result<UniqueFd> connect_shim(int dir_fd);
Status send_request(int fd, shim::FrameType type, const void* payload, uint32_t bytes, uint32_t id);
// Reads whole frames until the reply to `id`; Refused becomes FailedPrecondition (or what its errno says).
Result<shim::Record> await_reply(int fd, uint32_t id, int64_t timeout_ns);

}  // namespace drover::sdk
