// SPDX-License-Identifier: Apache-2.0
#include "ports/task_sockets.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <cerrno>

namespace drover::ports {

Result<std::shared_ptr<TaskSockets>> TaskSockets::create() {
    UniqueFd all(::epoll_create1(EPOLL_CLOEXEC));
    if (!all) return Error::from_errno("epoll_create1");
    return std::shared_ptr<TaskSockets>(new TaskSockets(std::move(all)));
}

Result<TaskSockets::Registration> TaskSockets::add(UniqueFd listening, std::string task) {
    const std::lock_guard lock(mutex_);
    const auto number = ++last_;
    epoll_event event{.events = EPOLLIN, .data = {.u64 = number}};
    if (::epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, listening.get(), &event) != 0)
        return Error::from_errno("watch the socket");
    sockets_[number] = {std::move(listening), std::move(task)};
    return Registration(this, [self = shared_from_this(), number](const void*) { self->remove(number); });
}

void TaskSockets::remove(uint64_t number) {
    const std::lock_guard lock(mutex_);
    const auto found = sockets_.find(number);
    // close() alone would not deregister the socket while a forked child still has a copy.
    ::epoll_ctl(epoll_.get(), EPOLL_CTL_DEL, found->second.fd.get(), nullptr);
    sockets_.erase(found);
}

Result<std::optional<TaskSockets::Accepted>> TaskSockets::accept() {
    const std::lock_guard lock(mutex_);
    epoll_event event{};
    if (::epoll_wait(epoll_.get(), &event, 1, 0) != 1) return std::optional<Accepted>();
    const uint64_t number = event.data.u64;  // copied, because epoll_event is packed
    const auto& [fd, task] = sockets_.at(number);
    UniqueFd connection(::accept4(fd.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (connection) return std::optional(Accepted{std::move(connection), task});
    // These errors mean that the client disconnected before it was accepted.
    if (errno == EAGAIN || errno == ECONNABORTED) return std::optional<Accepted>();
    return Error::from_errno("accept");
}

}  // namespace drover::ports
