// SPDX-License-Identifier: Apache-2.0
// TaskSockets: where tasks ask the API, each at a socket of its own. The client makes them
// (agent/task/hooks/api_socket_hook.cpp), the HTTP server answers. All are behind one descriptor, so a socket
// that nobody uses costs no thread, and no look. Thread-safe.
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

    // `task` is what the server knows its callers by. The socket is closed with the last copy of what is
    // returned.
    using Registration = std::shared_ptr<const void>;
    Result<Registration> add(UniqueFd listening, std::string task);

    int descriptor() const { return all_.get(); }  // readable when somebody waits at one of them
    struct Accepted {
        UniqueFd connection;
        std::string task;
    };
    Result<std::optional<Accepted>> accept();  // nullopt: nobody waits

 private:
    struct Socket {
        UniqueFd fd;
        std::string task;
    };
    explicit TaskSockets(UniqueFd all) : all_(std::move(all)) {}
    void remove(uint64_t number);

    const UniqueFd all_;
    std::mutex mutex_;
    std::unordered_map<uint64_t, Socket> sockets_;
    uint64_t last_ = 0;
};

}  // namespace drover::ports
