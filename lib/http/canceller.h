// SPDX-License-Identifier: Apache-2.0
// Cancels HTTP requests from any thread, including those that start later. Many requests can share one
// Canceller, for example all requests of a task.
#pragma once
#include <mutex>
#include <vector>

#include "base/fd.h"

namespace drover::http {

// cancel() shuts down the sockets of all associated requests. That interrupts the requests, because they only
// ever block in a poll on a socket.
class Canceller {
 public:
    void cancel();
    bool cancelled() const;

 private:
    friend class CurlSession;
    friend class Socket;
    void add(int fd);
    void remove(int fd);

    mutable std::mutex mutex_;
    bool cancelled_ = false;
    std::vector<int> sockets_;
};

// A socket that is registered with a Canceller while it is open. The Canceller must outlive it, or be
// detached with set_canceller(nullptr).
class Socket {
 public:
    Socket() = default;
    Socket(UniqueFd fd, Canceller* canceller);
    Socket(Socket&& other) noexcept;
    Socket& operator=(Socket&& other) noexcept;
    ~Socket();

    int get() const { return fd_.get(); }
    explicit operator bool() const { return fd_.valid(); }
    void set_canceller(Canceller* canceller);

 private:
    UniqueFd fd_;
    Canceller* canceller_ = nullptr;
};

}  // namespace drover::http
