// SPDX-License-Identifier: Apache-2.0
// Drives one libcurl transfer at a time without blocking, and keeps its connection for the next. libcurl
// cannot share connections between threads, so each request borrows a whole session.
#pragma once
#include <array>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "http/canceller.h"
#include "http/curl_library.h"
#include "http/tls_client.h"
#include "http/wait.h"

namespace drover::http {

class CurlSession {
 public:
    static Result<std::unique_ptr<CurlSession>> create();
    ~CurlSession();
    CurlSession(const CurlSession&) = delete;
    CurlSession& operator=(const CurlSession&) = delete;

    // If libcurl rejects the option, the transfer fails without starting.
    template <class Value>
    void set(CURLoption option, Value value) {
        if (const CURLcode code = curl_.easy_setopt(easy_, option, value); code != CURLE_OK) result_ = code;
    }
    template <class Value = long>
    Value get(CURLINFO info) const {
        Value value{};
        curl_.easy_getinfo(easy_, info, &value);
        return value;
    }

    void start(Canceller* canceller);
    // Does a bounded amount of work. Returns the transfer's result once it has ended.
    std::optional<CURLcode> run();
    Wait wait(int64_t deadline) const;
    std::string message(CURLcode code) const;
    bool succeeded() const { return result_ == CURLE_OK; }
    // Ends the transfer, and clears its options.
    void reset();

    // For CURLOPT_CONNECT_ONLY.
    Result<IoResult> read(char* to, size_t size);
    Result<IoResult> write(std::string_view bytes);

    TlsClient server_tls, proxy_tls;  // of the current connection, which can outlive a transfer

 private:
    explicit CurlSession(const CurlLibrary& curl);
    static int on_socket(CURL*, curl_socket_t fd, int what, void* self, void*);
    void detach_canceller();
    Result<IoResult> raw_result(CURLcode code, size_t bytes, short event) const;

    const CurlLibrary& curl_;
    const UniqueFd epoll_;
    CURLM* const multi_;
    CURL* const easy_;
    Canceller* canceller_ = nullptr;
    std::vector<int> watched_;
    std::optional<CURLcode> result_;
    std::array<char, CURL_ERROR_SIZE> message_{};
};

// Sessions between requests. Thread-safe.
class IdleSessions {
 public:
    explicit IdleSessions(size_t count_max) : count_max_(count_max) {}

    // Returns the last session that was used for `origin`, or a new one.
    Result<std::unique_ptr<CurlSession>> take(const std::string& origin);
    // Keeps the session only if its transfer succeeded. A failure can leave state that no reset clears: after
    // a failed lookup, libcurl refuses some options for good.
    void put(std::string origin, std::unique_ptr<CurlSession> session);

 private:
    const size_t count_max_;
    std::mutex mutex_;
    std::vector<std::pair<std::string, std::unique_ptr<CurlSession>>> sessions_;  // the oldest first
};

}  // namespace drover::http
