// SPDX-License-Identifier: Apache-2.0
#include "api/server/session.h"

#include <sys/socket.h>

#include <future>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>

#include "api/server/body_reader.h"
#include "api/server/deadline.h"
#include "api/server/failures.h"
#include "api/server/message.h"
#include "api/server/router.h"
#include "api/server/services.h"
#include "api/server/tls_handshake.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/log.h"
#include "base/strings.h"

namespace drover::api {
namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = beast::http;
using boost::system::error_code;
using drover::http::Stream;
using drover::http::TlsContext;

class Session final : public SessionHandle, public std::enable_shared_from_this<Session> {
 public:
    Session(NewConnection connection, Services& services, std::function<void()> on_end)
        : services_(services),
          stream_(std::move(connection.stream)),
          tls_(std::move(connection.tls)),
          deadline_(stream_.get_executor()),
          remote_(std::move(connection.remote)),
          of_task_(connection.of_task),
          refusal_(std::move(connection.refusal)),
          on_end_(std::move(on_end)),
          buffer_(kHeaderBytesMax + (16u << 10)) {}
    ~Session() override { end(); }

    void start() override {
        deadline_.belongs_to(weak_from_this(), [this] { end(); });
        post([self = shared_from_this()] { self->tls_ ? self->begin_tls() : self->begin(); });
    }
    void close() override {
        post([self = shared_from_this()] { self->shut_down(); });
    }
    void post(std::function<void()> job) { asio::post(deadline_.get_executor(), std::move(job)); }
    Deadline& deadline() { return deadline_; }
    // At once when this is the strand.
    template <class Job>
    void run(Job job) {
        asio::dispatch(deadline_.get_executor(), std::move(job));
    }

    // ---- answers, called by the sink of the current exchange
    void send(Response response);
    void write_piece(std::string bytes, std::function<void(error_code)> done);
    void begin_stream(Response head);
    void finish_stream();
    void end();
    void cut_off() {  // without TLS's close_notify, so that the response cannot pass for complete
        stream_.close();
        end();
    }
    void hand_over(std::shared_ptr<Upgrade> next);

 private:
    void arm(int64_t ms) { deadline_.arm(ms); }
    void disarm() { deadline_.disarm(); }
    void rest();       // nothing is being written
    void shut_down();  // the agent stops
    void begin_tls();
    void begin() { refusal_.empty() ? read_request() : refuse(429, refusal_, ErrorReason::AgentLimit); }
    void linger();
    void read_request();
    void wait_for_input();
    void read_header();
    void head_failed(error_code error);
    void read_body();
    void on_request();
    void refuse(int status, std::string_view text, ErrorReason reason = ErrorReason::None);
    void look_for_end();
    std::string head(const Response& response, Body body) const {
        return head_of(response, {body, http10_, keep_alive_, head_only_});
    }
    bool may_buffer(const Response& response);
    bool send_now(std::string& head, std::string& body);
    void write_now(std::string bytes, std::function<void(error_code)> done);
    void pump();
    void after_answer();

    Services& services_;
    Stream stream_;                    // until an upgrade has it
    std::shared_ptr<TlsContext> tls_;  // until the handshake
    Deadline deadline_;
    const std::string remote_;
    const bool of_task_;
    const std::string refusal_;
    std::function<void()> on_end_;
    beast::flat_buffer buffer_;
    std::optional<drover::http::MessageParser<true>> parser_;
    BodyReader body_{services_, stream_, buffer_, deadline_};
    ByteSemaphore::Permit response_permit_;
    std::shared_ptr<ports::CancelToken> cancel_;  // of the exchange being answered
    bool waiting_ = false;                        // for something to read
    bool idle_ = false;                           // between two requests
    bool http10_ = false;
    bool head_only_ = false;
    bool keep_alive_ = false;
    bool closed_ = false;
    bool last_word_said_ = false;
    bool streaming_ = false;    // a body of unknown length: its reader may pause for as long as it likes
    bool half_closed_ = false;  // the client sends no more
    struct Write {
        std::string bytes;
        std::function<void(error_code)> done;
    };
    std::deque<Write> writes_;
    bool writing_ = false;
    std::shared_ptr<Upgrade> upgrade_;  // has the socket
    std::string log_method_;
    std::string log_path_;
    int64_t started_ns_ = 0;
};

// One per request: what an Exchange holds of its session.
class Sink final : public ExchangeSink, public BodyStream, public std::enable_shared_from_this<Sink> {
 public:
    explicit Sink(std::shared_ptr<Session> session) : session_(std::move(session)) {}

    void send(Response response) override {
        session_->run([session = session_, response = std::move(response)]() mutable {
            session->send(std::move(response));
        });
    }
    std::shared_ptr<BodyStream> begin_stream(Response head) override {
        session_->post([session = session_, head = std::move(head)]() mutable {
            session->begin_stream(std::move(head));
        });
        return shared_from_this();
    }
    void upgrade(std::shared_ptr<Upgrade> next) override {
        session_->post(
            [session = session_, next = std::move(next)]() mutable { session->hand_over(std::move(next)); });
    }
    void post(std::function<void()> job) override { session_->post(std::move(job)); }
    std::shared_ptr<void> post_after(int64_t delay_ms, std::function<void()> job) override {
        return session_->deadline().start_timer(delay_ms, std::move(job));
    }
    Status write(std::string bytes) override {
        if (bytes.empty()) return {};
        auto promise = std::make_shared<std::promise<error_code>>();
        session_->write_piece(std::move(bytes), [promise](error_code error) { promise->set_value(error); });
        if (auto error = promise->get_future().get())
            return make_error(Code::Unavailable, "the client disconnected: {}", error.message());
        return {};
    }
    void write(std::string bytes, std::function<void(bool taken)> done) override {
        session_->write_piece(std::move(bytes), [done = std::move(done)](error_code error) { done(!error); });
    }
    void finish() override {
        session_->post([session = session_] { session->finish_stream(); });
    }
    void abort() override {
        session_->post([session = session_] { session->cut_off(); });
    }

 private:
    std::shared_ptr<Session> session_;
};

void Session::rest() {
    // Gone, or only done with sending (`printf ... | socat`): an answer that is near may still reach it.
    constexpr int64_t kHalfClosedMs = 500;
    half_closed_ ? arm(kHalfClosedMs) : disarm();
}

void Session::end() {
    if (closed_) return;
    closed_ = true;
    deadline_.stop();
    body_.end_turn();
    response_permit_.release();
    stream_.finish_writing();
    stream_.close();
    if (auto upgrade = std::move(upgrade_)) upgrade->close();
    for (auto& write : std::exchange(writes_, {}))
        if (write.done) write.done(asio::error::operation_aborted);
    if (auto cancel = std::move(cancel_)) cancel->cancel();
    if (auto done = std::move(on_end_)) done();
}

// Who waits for an answer is told that there will be none, and can ask another agent.
void Session::shut_down() {
    if (!cancel_ || streaming_ || upgrade_) return end();
    const auto cancel = cancel_;
    keep_alive_ = false;
    Response response;
    response.status = 503;
    response.content_type = "text/plain; charset=utf-8";
    response.body = "the agent is shutting down";
    send(std::move(response));
    last_word_said_ = true;
    cancel->cancel();
}

void Session::begin_tls() {
    arm(services_.options.limits.handshake_timeout_ms);
    start_tls(stream_, std::exchange(tls_, nullptr), remote_, [self = shared_from_this()](Handshake result) {
        if (self->closed_) return;
        if (result == Handshake::Established) return self->begin();
        if (result == Handshake::Refused) return self->linger();
        if (result == Handshake::Closed) return self->end();
        self->refuse(400, "Client sent an HTTP request to an HTTPS server: use https://");
    });
}

// Waits for the first byte with the idle limit, then reads the head with the header limit: a client that
// trickles a head byte by byte is cut off, one that keeps its connection between requests is not.
void Session::read_request() {
    if (closed_) return;
    streaming_ = false;
    parser_.emplace(kHeaderBytesMax);
    parser_->body_limit(kBodyFileBytesMax);  // until read_body() knows what it is for
    // Not from here: of many that came at once, each would be answered inside the one before.
    if (buffer_.size() > 0) return post([self = shared_from_this()] { self->read_header(); });
    idle_ = true;
    arm(services_.options.limits.idle_timeout_ms);
    wait_for_input();
}

// For the next request; or, while one is answered, for the client's end, so that the cluster is not asked in
// vain.
void Session::wait_for_input() {
    if (std::exchange(waiting_, true)) return;
    auto ready = [self = shared_from_this()](error_code error) {
        self->waiting_ = false;
        if (self->closed_ || self->upgrade_) return;
        if (self->idle_) return error ? self->end() : self->read_header();
        if (!error && self->cancel_) self->look_for_end();
    };
    if (stream_.connection().holds_input()) return post([ready] { ready({}); });
    stream_.async_wait(POLLIN, std::move(ready));
}

void Session::read_header() {
    if (closed_) return;
    idle_ = false;
    arm(services_.options.limits.header_timeout_ms);
    // Most heads come in one piece.
    constexpr size_t kFirstBytes = 4096;
    if (buffer_.size() == 0) {
        const auto space = buffer_.prepare(kFirstBytes);
        const auto got = stream_.connection().read(static_cast<char*>(space.data()), space.size());
        if (got) buffer_.commit(got->bytes);  // an error comes again below
    }
    if (buffer_.size() > 0) {
        error_code error;
        buffer_.consume(parser_->put(buffer_.data(), error));
        if (error && error != http::error::need_more) return head_failed(error);
        if (parser_->is_header_done()) return read_body();
    }
    http::async_read_header(stream_, buffer_, *parser_,
                            [self = shared_from_this()](error_code error, size_t) {
                                error ? self->head_failed(error) : self->read_body();
                            });
}

void Session::head_failed(error_code error) {
    if (error == http::error::header_limit || error == http::error::buffer_overflow)
        return refuse(431,
                      fmt::format("Request Header Fields Too Large: the limit is {} bytes", kHeaderBytesMax));
    if (error == http::error::body_limit) return refuse(413, "http: request body too large");
    const bool peer_gone = error == http::error::end_of_stream ||
                           error.category() != make_error_code(http::error::bad_method).category();
    if (peer_gone) return end();
    refuse(400, fmt::format("malformed HTTP request: {}", error.message()));
}

void Session::read_body() {
    if (closed_) return;
    if (parser_->is_done()) return on_request();  // there is none
    if (const auto failure = body_.prepare(*parser_)) return refuse(failure->status, failure->text);
    auto read = [self = shared_from_this()](error_code error) {
        if (error || self->closed_) return self->end();
        self->body_.read(*self->parser_, [self](const std::optional<BodyFailure>& failure) {
            if (!failure) return self->on_request();
            failure->status == 0 ? self->end() : self->refuse(failure->status, failure->text);
        });
    };
    if (to_lower(drover::http::find_header(parser_->message.headers, "expect")) == "100-continue")
        return write_now("HTTP/1.1 100 Continue\r\n\r\n", std::move(read));
    read({});
}

void Session::on_request() {
    if (closed_) return;
    disarm();
    started_ns_ = mono_now();
    ++services_.requests;
    keep_alive_ = parser_->keep_alive();
    log_method_ = parser_->message.method;
    head_only_ = log_method_ == "HEAD";
    auto request = to_request(std::move(parser_->message));
    request.body_file = body_.take_file();
    http10_ = request.http10;
    log_path_ = request.target.substr(0, kPathBytesMax);
    request.remote = remote_;
    request.of_task = of_task_;
    auto target = parse_target(request.target, request);
    auto exchange =
        std::make_shared<Exchange>(std::move(request), services_, std::make_shared<Sink>(shared_from_this()));
    cancel_ = exchange->cancel;
    if (!target) log_refusal(remote_, target.error().message());
    if (!target) return exchange->fail(400, target.error());
    if (auto why = check_rate_limit(exchange->request, services_.rate_limiter, started_ns_); !why.empty()) {
        auto headers = reason_headers(ErrorReason::AgentLimit);
        headers.emplace_back("Retry-After", "1");
        return exchange->fail(429, why, std::move(headers));
    }
    const auto& other = services_.options.handler;
    contain_request(*exchange, [&] { other ? other(exchange) : dispatch(exchange); });
    if (cancel_ == exchange->cancel) wait_for_input();  // not answered yet
}

// An answer to something that never became a request; the connection cannot go on.
void Session::refuse(int status, std::string_view text, ErrorReason reason) {
    if (closed_) return;
    keep_alive_ = false;
    http10_ = true;
    log_path_.clear();
    log_refusal(remote_, text);
    ++services_.errors;
    Response response{
        .status = status, .content_type = "text/plain; charset=utf-8", .body = std::string(text)};
    response.headers = reason_headers(reason);
    send(std::move(response));
}

void Session::look_for_end() {
    char byte = 0;
    const auto seen = stream_.connection().peek(byte);
    if (!seen) return end();
    if (seen->bytes > 0) return;  // the next request, pipelined
    if (seen->wait_for != 0) return wait_for_input();
    half_closed_ = true;
    if (!writing_) rest();
}

// Slow readers keep their responses in memory. A read can be repeated, so it gives way if memory runs out.
bool Session::may_buffer(const Response& response) {
    if (response.body.size() < kLargeBodyBytes || log_method_ != "GET") return true;
    const auto outcome = services_.response_bodies.acquire(response_permit_, response.body.size());
    const auto& exhausted = services_.options.agent.memory_exhausted;
    return outcome == ByteSemaphore::Outcome::Granted || !exhausted || !exhausted();
}

void Session::send(Response response) {
    if (closed_ || last_word_said_) return;
    cancel_.reset();
    body_.end_turn();
    if (!may_buffer(response))
        response = {.status = 429,
                    .content_type = "text/plain; charset=utf-8",
                    .body =
                        "the agent is short of memory, and is still sending other large responses. Try "
                        "again, or read a list in pages"};
    auto out = head(response, Body::Sized);
    if (head_only_) response.body.clear();
    if (!log_path_.empty() && log::enabled(log::Level::Debug))
        log::debug("http", "request complete",
                   {{"method", log_method_},
                    {"path", log_path_},
                    {"status", response.status},
                    {"duration", format_duration(mono_now() - started_ns_)}});
    if (!writing_ && send_now(out, response.body)) return after_answer();
    out += response.body;
    write_now(std::move(out), [self = shared_from_this()](error_code error) {
        if (error) return self->end();
        self->after_answer();
    });
}

// Most answers fit into the socket's buffer. What does not is left in the two strings.
bool Session::send_now(std::string& head, std::string& body) {
    const auto sent = stream_.connection().write(head, body);
    const size_t taken = sent ? sent->bytes : 0;
    const size_t of_head = std::min(taken, head.size());
    if (taken == head.size() + body.size()) return true;
    body.erase(0, taken - of_head);
    head.erase(0, of_head);
    return false;
}

void Session::after_answer() {
    disarm();
    response_permit_.release();
    if (keep_alive_ && !closed_) return read_request();
    linger();
}

// Lets the client read the last bytes before the reset that unread input would cause.
void Session::linger() {
    if (closed_) return;
    stream_.finish_writing();
    constexpr int64_t kLingerMs = 500;
    arm(kLingerMs);
    drain_input(stream_, [self = shared_from_this()] { self->end(); });
}

// ---- streams: pieces are written in order; each caller waits for its own

void Session::begin_stream(Response head) {
    if (closed_ || last_word_said_) return;
    streaming_ = true;
    body_.end_turn();
    if (http10_) keep_alive_ = false;
    write_now(this->head(head, http10_ ? Body::UntilClose : Body::Chunked),
              [self = shared_from_this()](error_code error) {
                  if (error) self->end();
              });
}

void Session::write_piece(std::string bytes, std::function<void(error_code)> done) {
    post([self = shared_from_this(), bytes = std::move(bytes), done = std::move(done)]() mutable {
        if (self->closed_ || self->last_word_said_) return done(asio::error::operation_aborted);
        if (bytes.empty()) return done({});  // as a chunk it would be the end
        std::string piece =
            self->http10_ ? std::move(bytes) : fmt::format("{:x}\r\n{}\r\n", bytes.size(), bytes);
        self->write_now(std::move(piece), std::move(done));
    });
}

void Session::finish_stream() {
    if (closed_) return;
    cancel_.reset();
    if (http10_) return end();
    write_now("0\r\n\r\n", [self = shared_from_this()](error_code error) {
        if (error) return self->end();
        self->after_answer();
    });
}

void Session::hand_over(std::shared_ptr<Upgrade> next) {
    if (closed_ || last_word_said_) return;
    disarm();
    body_.end_turn();
    stream_.stop_waiting();
    std::string read_ahead(static_cast<const char*>(buffer_.data().data()), buffer_.size());
    upgrade_ = next;
    const auto ended = [self = shared_from_this()] {
        self->upgrade_.reset();
        self->end();
    };
    if (!contain("an HTTP upgrade", [&] { next->start(std::move(stream_), read_ahead, ended); })) end();
}

void Session::write_now(std::string bytes, std::function<void(error_code)> done) {
    writes_.push_back({std::move(bytes), std::move(done)});
    if (!writing_) pump();
}

void Session::pump() {
    if (writes_.empty() || closed_) return;
    writing_ = true;
    auto bytes = std::make_shared<std::string>(std::move(writes_.front().bytes));
    // Asked before each piece: a big answer may take its time, as long as the client takes some of it.
    auto next_piece = [self = shared_from_this()](error_code error, size_t) -> size_t {
        constexpr size_t kPieceBytes = 64 << 10;
        if (error || self->closed_) return 0;
        if (self->streaming_)
            self->disarm();
        else
            self->arm(self->services_.options.limits.write_timeout_ms);
        return kPieceBytes;
    };
    asio::async_write(stream_, asio::buffer(*bytes), std::move(next_piece),
                      [self = shared_from_this(), bytes](error_code error, size_t) {
                          self->writing_ = false;
                          if (self->closed_) return;  // end() has told everybody
                          self->rest();
                          auto done = std::move(self->writes_.front().done);
                          self->writes_.pop_front();
                          if (done) done(error);
                          if (error) return self->end();
                          if (!self->writing_) self->pump();
                      });
}

}  // namespace

std::shared_ptr<SessionHandle> make_session(NewConnection connection, Services& services,
                                            std::function<void()> on_end) {
    return std::make_shared<Session>(std::move(connection), services, std::move(on_end));
}

}  // namespace drover::api
