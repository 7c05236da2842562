// SPDX-License-Identifier: Apache-2.0
// Runs one request with libcurl, and follows redirects. A non-blocking state machine (see wait.h), used by
// both Exchange and async_call().
#pragma once
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/fd.h"
#include "http/channel.h"

namespace drover::http {

class ExchangeMachine {
 public:
    ExchangeMachine(std::shared_ptr<ClientState> client, Request request, int64_t deadline);

    // Continues the request without blocking. Returns the event to wait for, or nullopt once the response
    // headers have been read.
    Step advance();
    const Response& head() const { return hop_.head; }  // without a body
    std::string_view redirect_target() const { return redirects_ > 0 ? url_.target : std::string_view(); }

    // Call this after advance() has completed. Returns the next part of the body, or "" at its end. Returns
    // nullopt if no data is available yet: wait for the event from input() and call again.
    Result<std::optional<std::string>> read_now();
    Wait input(int64_t until) const { return channel_ ? channel_->session().wait(until) : Wait{}; }
    Connection& upgraded() { return upgraded_; }  // only for writing

 private:
    // The request to one URL, and its response.
    struct Hop {
        std::vector<std::string> header_lines;
        std::vector<curl_slist> header_list;  // points into header_lines
        UniqueFd file;
        size_t file_bytes_left = 0;
        Response head;
        size_t head_bytes = 0;  // including interim responses and trailers
        bool head_done = false;
        std::string body;           // received, and not yet read
        std::optional<Status> end;  // set once the transfer has ended
    };

    Status begin();
    Status prepare();
    void set_headers();
    Status set_body();
    size_t read_upload(char* to, size_t size);
    void run();
    Status check_complete() const;
    Status on_header(std::string_view line);
    Status follow(std::string_view location);

    const std::shared_ptr<ClientState> client_;
    Request request_;
    const int64_t deadline_;
    int redirects_ = 0;
    Url url_;
    Hop hop_;
    Connection upgraded_;
    std::unique_ptr<Channel> channel_;  // last, because libcurl refers to the other members
};

}  // namespace drover::http
