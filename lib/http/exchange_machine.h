// SPDX-License-Identifier: Apache-2.0
// Runs one request: connects, sends it, reads the response headers and follows redirects. A non-blocking
// state machine (see wait.h), used by both Exchange and async_call().
#pragma once
#include <memory>
#include <optional>
#include <string>

#include "base/fd.h"
#include "http/client_state.h"
#include "http/dialer.h"
#include "http/wait.h"

namespace drover::http {

class ExchangeMachine {
 public:
    ExchangeMachine(std::shared_ptr<ClientState> client, Request request, int64_t deadline);

    // Continues the request without blocking. Returns the event to wait for, or nullopt once the response
    // headers have been read.
    Step advance();
    int status() const { return reader_.status(); }
    const Headers& headers() const { return reader_.headers(); }
    std::string_view redirect_target() const { return redirects_ > 0 ? url_.target : std::string_view(); }

    // Call this after advance() has completed. Returns the next part of the body, or "" at its end. Returns
    // nullopt if no data is available yet: wait for the event from input() and call again.
    Result<std::optional<std::string>> read_now();
    Wait input(int64_t until) const { return {connection_.fd(), input_events_, until}; }
    Result<IoResult> write(std::string_view bytes);
    void finish_writing() { connection_.finish_writing(); }
    int fd() const { return connection_.fd(); }

 private:
    // Begin -> [Dial] -> Send -> [SendFile] -> ReadHeaders -> Done. A redirect returns to Begin.
    enum class State { Begin, Dial, Send, SendFile, ReadHeaders, Done };

    Step step();
    Step begin();
    Step dial();
    Step send();
    Step send_file();
    Step read_headers();
    Step on_send_error(Error error);
    Step on_headers();
    Status follow(std::string_view location);
    Status prepare();
    Status open_body();
    std::string render() const;
    bool should_retry() const;
    bool wants_new_connection() const;
    bool is_cancelled() const { return request_.canceller && request_.canceller->cancelled(); }
    std::string finish();

    const std::shared_ptr<ClientState> client_;
    Request request_;
    const int64_t deadline_;
    int redirects_ = 0;

    State state_ = State::Begin;
    Url url_;
    Route route_;
    std::optional<Dialer> dialer_;
    Connection connection_;
    bool reused_ = false;  // the connection came from the pool
    std::string unsent_;
    size_t sent_ = 0;  // offset into unsent_
    UniqueFd file_;
    off_t file_at_ = 0;
    off_t file_size_ = 0;
    std::optional<Error> send_error_;
    ResponseReader reader_;
    short input_events_ = 0;
    bool raw_ = false;  // upgraded to another protocol
    bool ended_ = false;
};

}  // namespace drover::http
