// SPDX-License-Identifier: Apache-2.0
#include "http/canceller.h"

#include <sys/socket.h>

#include <algorithm>

namespace drover::http {

void Canceller::cancel() {
    std::lock_guard lock(mutex_);
    cancelled_ = true;
    for (int fd : sockets_) ::shutdown(fd, SHUT_RDWR);
}

bool Canceller::cancelled() const {
    std::lock_guard lock(mutex_);
    return cancelled_;
}

void Canceller::add(int fd) {
    std::lock_guard lock(mutex_);
    sockets_.push_back(fd);
    if (cancelled_) ::shutdown(fd, SHUT_RDWR);
}

void Canceller::remove(int fd) {
    std::lock_guard lock(mutex_);
    if (auto found = std::find(sockets_.begin(), sockets_.end(), fd); found != sockets_.end())
        sockets_.erase(found);
}

Socket::Socket(UniqueFd fd, Canceller* canceller) : fd_(std::move(fd)) {
    set_canceller(canceller);
}

Socket::Socket(Socket&& other) noexcept
    : fd_(std::move(other.fd_)), canceller_(std::exchange(other.canceller_, nullptr)) {}

Socket& Socket::operator=(Socket&& other) noexcept {
    if (this == &other) return *this;
    set_canceller(nullptr);
    fd_ = std::move(other.fd_);
    canceller_ = std::exchange(other.canceller_, nullptr);
    return *this;
}

Socket::~Socket() {
    set_canceller(nullptr);  // deregister before the fd number can be reused
}

void Socket::set_canceller(Canceller* canceller) {
    if (canceller_ && fd_) canceller_->remove(fd_.get());
    canceller_ = canceller;
    if (canceller_ && fd_) canceller_->add(fd_.get());
}

}  // namespace drover::http
