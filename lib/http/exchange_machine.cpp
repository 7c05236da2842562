// SPDX-License-Identifier: Apache-2.0
#include "http/exchange_machine.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/contain.h"
#include "base/strings.h"

namespace drover::http {
namespace {

Error cancelled() {
    return make_error(Code::Cancelled, "cancelled");
}

bool is_token(std::string_view text) {
    return !text.empty() && std::all_of(text.begin(), text.end(), [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
               std::string_view("!#$%&'*+-.^_`|~").find(c) != std::string_view::npos;
    });
}

bool is_value(std::string_view text) {
    return std::all_of(text.begin(), text.end(), [](char c) {
        return c == '\t' || (static_cast<unsigned char>(c) >= ' ' && c != 0x7f);
    });
}

bool is_one_of(std::string_view text, std::initializer_list<std::string_view> list) {
    return std::find(list.begin(), list.end(), text) != list.end();
}

// True if credentials may follow a redirect: to the same origin, or from http to https on the same host.
bool may_forward_credentials(const Url& from, const Url& to) {
    if (from.host != to.host) return false;
    return from.origin() == to.origin() || (!from.tls && to.tls && from.port == 80 && to.port == 443);
}

}  // namespace

ExchangeMachine::ExchangeMachine(std::shared_ptr<ClientState> client, Request request, int64_t deadline)
    : client_(std::move(client)), request_(std::move(request)), deadline_(deadline) {}

Step ExchangeMachine::advance() {
    while (state_ != State::Done) {
        if (is_cancelled()) return cancelled();
        auto wait = contain("an outgoing HTTP request", [&] { return step(); });
        if (!wait && is_cancelled()) return cancelled();
        if (!wait && should_retry()) {
            state_ = State::Begin;
            continue;
        }
        if (!wait) return std::move(wait).error();
        if (!*wait) continue;
        if (mono_now() >= deadline_) return Error(Code::DeadlineExceeded, "read: i/o timeout", Retry::Yes);
        (*wait)->until = std::min((*wait)->until, deadline_);
        return wait;
    }
    return Step();
}

Step ExchangeMachine::step() {
    switch (state_) {
        case State::Begin:
            return begin();
        case State::Dial:
            return dial();
        case State::Send:
            return send();
        case State::SendFile:
            return send_file();
        case State::ReadHeaders:
            return read_headers();
        case State::Done:
            break;
    }
    return Step();
}

// The server may have closed a pooled connection just before the request. We cannot know whether it processed
// the request, so only safe methods are retried.
bool ExchangeMachine::should_retry() const {
    return reused_ && !reader_.has_begun() && is_one_of(request_.method, {"GET", "HEAD", "OPTIONS"});
}

bool ExchangeMachine::wants_new_connection() const {
    return !request_.upgrade.empty() || to_lower(find_header(request_.headers, "connection")) == "close";
}

Status ExchangeMachine::prepare() {
    DROVER_TRY(url_, parse_url(request_.url));
    if (!url_.user_info.empty() && find_header(request_.headers, "authorization").empty())
        request_.headers.emplace_back("Authorization", "Basic " + base64_encode(url_.user_info));
    if (!is_token(request_.method))
        return make_error(Code::InvalidArgument, "\"{}\" is not a valid HTTP method", request_.method);
    for (const auto& [name, value] : request_.headers)
        if (!is_token(name) || !is_value(value))
            return make_error(Code::InvalidArgument, "header \"{}\": invalid character in name or value",
                              name);
    return open_body();
}

Status ExchangeMachine::open_body() {
    file_at_ = 0;
    if (request_.body_path.empty()) return {};
    file_.reset(::open(request_.body_path.c_str(), O_RDONLY | O_CLOEXEC));
    struct stat info {};
    if (!file_ || ::fstat(file_.get(), &info) != 0) return Error::from_errno(request_.body_path);
    file_size_ = info.st_size;
    return {};
}

Step ExchangeMachine::begin() {
    DROVER_CHECK(prepare());
    DROVER_TRY(route_, route_to(client_->options, url_, Traffic::Http));
    reader_ = ResponseReader();
    reader_.begin(request_.method);
    unsent_ = render();
    sent_ = 0;
    send_error_.reset();
    ended_ = false;
    if (!wants_new_connection()) connection_ = client_->take_idle(route_.name);
    reused_ = static_cast<bool>(connection_);
    if (reused_) {
        connection_.set_canceller(request_.canceller);
        state_ = State::Send;
        return Step();
    }
    dialer_.emplace(client_, route_, request_.canceller, deadline_);
    state_ = State::Dial;
    return Step();
}

std::string ExchangeMachine::render() const {
    std::string out = fmt::format("{} {} HTTP/1.1\r\n", request_.method,
                                  route_.proxy && !route_.tunnel ? url_.text() : url_.target);
    auto add = [&](std::string_view name, std::string_view value) {
        out += fmt::format("{}: {}\r\n", name, value);
    };
    auto has = [&](std::string_view name) {
        return std::any_of(request_.headers.begin(), request_.headers.end(),
                           [&](const auto& header) { return to_lower(header.first) == name; });
    };
    if (!has("host")) add("Host", url_.authority());
    if (!has("user-agent")) add("User-Agent", "drover");
    if (route_.proxy && !route_.tunnel && !route_.proxy->user_info.empty())
        add("Proxy-Authorization", "Basic " + base64_encode(route_.proxy->user_info));
    for (const auto& [name, value] : request_.headers)
        if (!is_one_of(to_lower(name), {"content-length", "transfer-encoding"})) add(name, value);
    const auto length = file_ ? static_cast<uint64_t>(file_size_) : request_.body.size();
    if (length > 0 || is_one_of(request_.method, {"POST", "PUT", "PATCH"}))
        add("Content-Length", std::to_string(length));
    if (!request_.upgrade.empty()) {
        add("Connection", "Upgrade");
        add("Upgrade", request_.upgrade);
    }
    return out + "\r\n" + request_.body;
}

Step ExchangeMachine::dial() {
    DROVER_TRY(auto wait, dialer_->advance());
    if (wait) return wait;
    connection_ = dialer_->take();
    dialer_.reset();
    state_ = State::Send;
    return Step();
}

Step ExchangeMachine::send() {
    auto io = connection_.write(std::string_view(unsent_).substr(sent_));
    if (!io) return on_send_error(std::move(io).error());
    if (io->wait_for != 0) return Wait{connection_.fd(), io->wait_for, deadline_};
    sent_ += io->bytes;
    if (sent_ < unsent_.size()) return Step();
    unsent_.clear();
    state_ = file_ ? State::SendFile : State::ReadHeaders;
    return Step();
}

Step ExchangeMachine::send_file() {
    if (file_at_ == file_size_) {
        state_ = State::ReadHeaders;
        return Step();
    }
    auto io = connection_.write_file(file_.get(), file_at_, static_cast<uint64_t>(file_size_ - file_at_));
    if (!io) return on_send_error(std::move(io).error());
    if (io->wait_for != 0) return Wait{connection_.fd(), io->wait_for, deadline_};
    if (io->bytes == 0)
        return make_error(Code::Aborted, "{} became shorter while it was sent", request_.body_path);
    return Step();
}

// Saves a write error and goes on to read the response, because a server may send a rejection and close the
// connection before it has read the whole request.
Step ExchangeMachine::on_send_error(Error error) {
    send_error_ = std::move(error);
    state_ = State::ReadHeaders;
    return Step();
}

Step ExchangeMachine::read_headers() {
    const auto buffer = reader_.buffer();
    auto io = connection_.read(buffer.data(), buffer.size());
    if (io && io->wait_for != 0) return Wait{connection_.fd(), io->wait_for, deadline_};
    if (!io || io->bytes == 0) {
        // If sending the request failed too, report that error, unless the read failed for a more specific
        // reason such as the TLS alert "certificate required".
        if (send_error_ && (io || io.error().code() == Code::Unavailable)) return std::move(*send_error_);
        if (!io) return std::move(io).error();
        DROVER_CHECK(reader_.end());
        return Error(Code::Unavailable, "unexpected EOF", Retry::Yes);
    }
    reader_.add(io->bytes);
    DROVER_TRY(const bool complete, reader_.read_head());
    return complete ? on_headers() : Step();
}

Step ExchangeMachine::on_headers() {
    const std::string location(find_header(headers(), "location"));
    if (request_.redirects_max > 0 && !location.empty() &&
        is_one_of(std::to_string(status()), {"301", "302", "303", "307", "308"})) {
        DROVER_CHECK(follow(location).context(fmt::format("redirected by {}", url_.authority())));
        state_ = State::Begin;
        return Step();
    }
    raw_ = !request_.upgrade.empty() && (status() == 101 || status() == 200);
    state_ = State::Done;
    return Step();
}

Status ExchangeMachine::follow(std::string_view location) {
    if (++redirects_ > request_.redirects_max)
        return make_error(Code::Unavailable, "more than {} times", request_.redirects_max);
    DROVER_TRY(const Url next, resolve_url(url_, location));
    const bool trusted = may_forward_credentials(url_, next);
    if (!trusted)
        std::erase_if(request_.headers, [](const auto& header) {
            return !is_one_of(to_lower(header.first), {"accept", "accept-language", "connection",
                                                       "content-type", "if-range", "range", "user-agent"});
        });
    if (status() == 303 || (status() < 303 && request_.method == "POST")) {
        if (request_.method != "HEAD") request_.method = "GET";
        request_.body.clear();
        request_.body_path.clear();
        file_.reset();
    }
    // OAuth and AWS send credentials in forms.
    if (!trusted && !request_.body.empty() &&
        find_header(request_.headers, "content-type").starts_with("application/x-www-form-urlencoded"))
        return make_error(Code::FailedPrecondition, "refusing to send a form to another origin ({})",
                          next.origin());
    request_.url = next.text();
    finish();
    return {};
}

// Returns the connection to the pool if it is reusable.
std::string ExchangeMachine::finish() {
    ended_ = true;
    if (!raw_ && reader_.keeps_alive() && !send_error_ && !wants_new_connection())
        client_->keep_idle(route_.name, std::move(connection_));
    connection_ = Connection();
    return "";
}

Result<std::optional<std::string>> ExchangeMachine::read_now() {
    using Piece = std::optional<std::string>;
    while (!ended_) {
        if (raw_) {
            if (std::string rest = reader_.take_rest(); !rest.empty()) return Piece(std::move(rest));
        } else {
            DROVER_TRY(std::string piece, reader_.read_body());
            if (!piece.empty()) return Piece(std::move(piece));
            if (reader_.is_done()) return Piece(finish());
        }
        const auto buffer = reader_.buffer();
        auto io = connection_.read(buffer.data(), buffer.size());
        if (is_cancelled()) return cancelled();
        if (!io) return std::move(io).error();
        input_events_ = io->wait_for;
        if (io->wait_for != 0) return Piece();
        reader_.add(io->bytes);
        if (io->bytes > 0) continue;
        if (!raw_) DROVER_CHECK(reader_.end());
        ended_ = true;
    }
    return Piece("");
}

Result<IoResult> ExchangeMachine::write(std::string_view bytes) {
    if (is_cancelled()) return cancelled();
    return connection_.write(bytes);
}

}  // namespace drover::http
