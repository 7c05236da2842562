// SPDX-License-Identifier: Apache-2.0
// The per-task Unix sockets of the Task API. The client creates them, and the HTTP server accepts on them.
// All share one epoll descriptor, so an idle socket needs no thread or polling. Thread-safe.
#pragma once
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>

#include "base/fd.h"
#include "base/result.h"

namespace drover::ports {

class TaskSockets : public std::enable_shared_from_this<TaskSockets> {
 public:
    static Result<std::shared_ptr<TaskSockets>> create();

    // add() registers a task's listening socket. The HTTP server receives `task` with each connection, to
    // identify the caller. The socket is closed when the last copy of the Registration is destroyed.
    using Registration = std::shared_ptr<const void>;
    Result<Registration> add(UniqueFd listening, std::string task);

    int descriptor() const { return epoll_.get(); }  // readable when a connection is pending
    struct Accepted {
        UniqueFd connection;
        std::string task;
    };
    Result<std::optional<Accepted>> accept();  // nullopt if none is pending

 private:
    struct Socket {
        UniqueFd fd;
        std::string task;
    };
    explicit TaskSockets(UniqueFd all) : epoll_(std::move(all)) {}
    void remove(uint64_t number);

    const UniqueFd epoll_;
    std::mutex mutex_;
    std::unordered_map<uint64_t, Socket> sockets_;
    uint64_t last_ = 0;
};

}  // namespace drover::ports
