// SPDX-License-Identifier: Apache-2.0
#include "http/curl_session.h"

#include <poll.h>
#include <sys/epoll.h>

#include <algorithm>

#include "base/clock.h"
#include "base/escape.h"

namespace drover::http {

CurlSession::CurlSession(const CurlLibrary& curl)
    : curl_(curl),
      epoll_(::epoll_create1(EPOLL_CLOEXEC)),
      multi_(curl.multi_init()),
      easy_(curl.easy_init()) {}

Result<std::unique_ptr<CurlSession>> CurlSession::create() {
    DROVER_TRY(const CurlLibrary* curl, load_curl());
    std::unique_ptr<CurlSession> session(new CurlSession(*curl));
    if (!session->epoll_ || session->multi_ == nullptr || session->easy_ == nullptr)
        return Error::from_errno("start an HTTP request");
    curl->multi_setopt(session->multi_, CURLMOPT_SOCKETFUNCTION, on_socket);
    curl->multi_setopt(session->multi_, CURLMOPT_SOCKETDATA, session.get());
    curl->multi_setopt(session->multi_, CURLMOPT_MAXCONNECTS, 1L);
    return session;
}

CurlSession::~CurlSession() {
    detach_canceller();
    curl_.multi_remove_handle(multi_, easy_);
    curl_.easy_cleanup(easy_);
    curl_.multi_cleanup(multi_);
}

// libcurl removes a socket before it closes it, so the Canceller never shuts down a reused descriptor.
int CurlSession::on_socket(CURL*, curl_socket_t fd, int what, void* self, void*) {
    auto& session = *static_cast<CurlSession*>(self);
    const bool known = std::erase(session.watched_, fd) > 0;
    if (what == CURL_POLL_REMOVE) {
        if (session.canceller_ != nullptr) session.canceller_->remove(fd);
        ::epoll_ctl(session.epoll_.get(), EPOLL_CTL_DEL, fd, nullptr);
        return 0;
    }
    session.watched_.push_back(fd);
    if (!known && session.canceller_ != nullptr) session.canceller_->add(fd);
    epoll_event event{};
    if ((what & CURL_POLL_IN) != 0) event.events |= EPOLLIN;
    if ((what & CURL_POLL_OUT) != 0) event.events |= EPOLLOUT;
    if (::epoll_ctl(session.epoll_.get(), known ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, fd, &event) != 0)
        session.result_ = CURLE_UNRECOVERABLE_POLL;
    return 0;
}

void CurlSession::detach_canceller() {
    if (canceller_ == nullptr) return;
    for (const int fd : watched_) canceller_->remove(fd);
    canceller_ = nullptr;
}

void CurlSession::start(Canceller* canceller) {
    canceller_ = canceller;
    message_[0] = '\0';
    set(CURLOPT_ERRORBUFFER, message_.data());
    if (!result_ && curl_.multi_add_handle(multi_, easy_) != CURLM_OK) result_ = CURLE_FAILED_INIT;
}

std::optional<CURLcode> CurlSession::run() {
    if (result_) return result_;
    int count = 0;
    // Without an event mask, libcurl checks all sockets of the transfer itself.
    if (curl_.multi_socket_action(multi_, watched_.empty() ? CURL_SOCKET_TIMEOUT : watched_.back(), 0,
                                  &count) != CURLM_OK)
        result_ = CURLE_UNRECOVERABLE_POLL;
    else if (const CURLMsg* done = curl_.multi_info_read(multi_, &count))
        result_ = done->data.result;
    if (result_) detach_canceller();
    return result_;
}

Wait CurlSession::wait(int64_t deadline) const {
    long timeout_ms = -1;
    curl_.multi_timeout(multi_, &timeout_ms);
    if (timeout_ms >= 0) deadline = std::min(deadline, mono_now() + timeout_ms * kMillisecond);
    return {epoll_.get(), POLLIN, deadline};
}

std::string CurlSession::message(CURLcode code) const {
    return visible(message_[0] != '\0' ? message_.data() : curl_.easy_strerror(code));
}

void CurlSession::reset() {
    detach_canceller();
    curl_.multi_remove_handle(multi_, easy_);
    curl_.easy_reset(easy_);
    result_.reset();
}

Result<IoResult> CurlSession::raw_result(CURLcode code, size_t bytes, short event) const {
    if (code == CURLE_OK) return IoResult{bytes, 0};
    if (code == CURLE_AGAIN) return IoResult{0, event};
    return to_error({.cause = Cause::Disconnected, .detail = message(code)});
}

Result<IoResult> CurlSession::read(char* to, size_t size) {
    size_t received = 0;
    const CURLcode code = curl_.easy_recv(easy_, to, size, &received);
    return raw_result(code, received, POLLIN);
}

Result<IoResult> CurlSession::write(std::string_view bytes) {
    size_t sent = 0;
    const CURLcode code = curl_.easy_send(easy_, bytes.data(), bytes.size(), &sent);
    return raw_result(code, sent, POLLOUT);
}

Result<std::unique_ptr<CurlSession>> IdleSessions::take(const std::string& origin) {
    std::unique_lock lock(mutex_);
    for (auto at = sessions_.end(); at != sessions_.begin();) {
        if ((--at)->first != origin) continue;
        auto session = std::move(at->second);
        sessions_.erase(at);
        return session;
    }
    lock.unlock();
    return CurlSession::create();
}

void IdleSessions::put(std::string origin, std::unique_ptr<CurlSession> session) {
    if (!session->succeeded()) return;
    session->reset();
    const std::lock_guard lock(mutex_);
    if (sessions_.size() == count_max_) sessions_.erase(sessions_.begin());
    sessions_.emplace_back(std::move(origin), std::move(session));
}

}  // namespace drover::http
