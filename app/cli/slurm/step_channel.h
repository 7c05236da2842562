// SPDX-License-Identifier: Apache-2.0
// The connection between srun and the worker that runs a step's tasks on one node. No agent or server takes
// part. Between nodes it uses TLS, with a key from the run's private environment.
#pragma once
#include <poll.h>

#include <memory>
#include <optional>

#include "base/fd.h"
#include "base/result.h"

struct ssl_st;

namespace drover::cli::slurm {

inline constexpr const char* kStepKeyEntry = ".step-key";
Result<std::string> new_step_key();

// The nodes of one job can run different versions, so only add types. Unknown ones are skipped.
enum class FrameType : uint8_t {
    // To the worker.
    Argument,
    Environment,  // entries
    Task,         // entries: its variables, and those of step_worker.h
    Start,
    Input,   // empty at the end
    Signal,  // in `number`
    // To srun, with the task in `number`.
    Output,
    ErrorOutput,
    Exit,  // in decimal: the exit code, or minus the signal
    InputTaken,
    Done,  // `number` is 1 if the member is being stopped
    // In both directions, with the task in `number`.
    Pmi,
};

struct Frame {
    FrameType type;
    uint32_t number = 0;
    std::string data = {};
};

// Only secure() blocks.
class StepChannel {
 public:
    enum class Side { Client, Server };

    explicit StepChannel(UniqueFd socket);
    Status secure(Side side, std::string key);

    void send(const Frame& frame);
    std::optional<Frame> receive();
    pollfd wait_entry() const;
    void transfer();  // call it after poll()
    size_t unsent_bytes() const { return out_.size(); }
    bool is_open() const { return socket_.valid(); }

 private:
    // Returns the bytes that a read or write has moved, and closes the channel at its end.
    size_t moved(ssize_t result);

    UniqueFd socket_;
    std::shared_ptr<ssl_st> tls_;
    std::string in_, out_;
};

Result<UniqueFd> connect_to_member(const std::string& address);
Result<UniqueFd> listen_for_steps(const std::string& port);

}  // namespace drover::cli::slurm
