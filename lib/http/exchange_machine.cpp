// SPDX-License-Identifier: Apache-2.0
#include "http/exchange_machine.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/contain.h"
#include "base/strings.h"

namespace drover::http {
namespace {

constexpr long kReceiveBytes = 64L * 1024;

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
    for (;;) {
        if (!channel_) DROVER_CHECK(contain("an outgoing HTTP request", [&] { return begin(); }));
        run();
        if (!hop_.head_done) return hop_.end ? Step(hop_.end->error()) : channel_->wait();
        const std::string_view location = head().header("location");
        if (request_.redirects_max == 0 || location.empty() ||
            !is_one_of(std::to_string(head().status), {"301", "302", "303", "307", "308"}))
            return Step();
        // libcurl's own redirects would pass tokens in custom headers to other origins.
        channel_.reset();
        DROVER_CHECK(follow(location).context(fmt::format("redirected by {}", url_.authority())));
    }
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
    if (!request_.upgrade.empty() && client_->options.unix_socket.empty())
        return Error(Code::InvalidArgument, "a protocol upgrade needs a Unix socket");
    return {};
}

Status ExchangeMachine::begin() {
    DROVER_CHECK(prepare());
    const bool exclusive =
        !request_.upgrade.empty() || to_lower(find_header(request_.headers, "connection")) == "close";
    channel_ = std::make_unique<Channel>(
        client_, url_,
        Channel::Options{.use = exclusive ? Channel::Use::Exclusive : Channel::Use::Shared,
                         .deadline = deadline_,
                         .canceller = request_.canceller,
                         .repeatable = is_one_of(request_.method, {"GET", "HEAD", "OPTIONS"})});
    DROVER_CHECK(channel_->open());
    hop_ = {};
    hop_.head.proxy = channel_->forwarding_proxy();
    CurlSession& curl = channel_->session();
    curl.set(CURLOPT_CUSTOMREQUEST, request_.method.c_str());
    // libcurl would normalize a target in the URL, which breaks signed URLs.
    curl.set(CURLOPT_REQUEST_TARGET, (head().proxy.empty() ? url_.target : url_.text()).c_str());
    curl.set(CURLOPT_BUFFERSIZE, kReceiveBytes);
    curl.set(CURLOPT_HEADERDATA, this);
    curl.set(
        CURLOPT_HEADERFUNCTION, +[](char* bytes, size_t, size_t size, void* self) -> size_t {
            auto& machine = *static_cast<ExchangeMachine*>(self);
            const Status taken = machine.on_header({bytes, size});
            if (!taken) machine.hop_.end = taken;
            return taken ? size : CURL_WRITEFUNC_ERROR;
        });
    // The buffer is bounded, because libcurl runs only while it is empty.
    curl.set(CURLOPT_WRITEDATA, &hop_.body);
    curl.set(
        CURLOPT_WRITEFUNCTION, +[](char* bytes, size_t, size_t size, void* body) {
            static_cast<std::string*>(body)->append(bytes, size);
            return size;
        });
    set_headers();
    return set_body();
}

// For libcurl, "Name;" is a header with an empty value, and "Name:" removes one of its defaults.
void ExchangeMachine::set_headers() {
    auto& lines = hop_.header_lines;
    if (find_header(request_.headers, "host").empty()) lines.push_back("Host: " + url_.authority());
    for (const auto& [name, value] : request_.headers)
        if (!is_one_of(to_lower(name), {"content-length", "transfer-encoding"}))
            lines.push_back(trim(value).empty() ? name + ";" : fmt::format("{}: {}", name, value));
    if (!request_.upgrade.empty())
        lines.insert(lines.end(), {"Connection: Upgrade", "Upgrade: " + request_.upgrade});
    lines.insert(lines.end(), {"Accept:", "Content-Type:", "Expect:"});
    auto& list = hop_.header_list;
    list.resize(lines.size());
    for (size_t i = 0; i < lines.size(); ++i)
        list[i] = {lines[i].data(), i + 1 < lines.size() ? &list[i + 1] : nullptr};
    channel_->session().set(CURLOPT_HTTPHEADER, list.data());
}

Status ExchangeMachine::set_body() {
    CurlSession& curl = channel_->session();
    if (request_.method == "HEAD") {
        curl.set(CURLOPT_NOBODY, 1L);
    } else if (!request_.body_path.empty()) {
        hop_.file.reset(::open(request_.body_path.c_str(), O_RDONLY | O_CLOEXEC));
        struct stat info {};
        if (!hop_.file || ::fstat(hop_.file.get(), &info) != 0) return Error::from_errno(request_.body_path);
        hop_.file_bytes_left = static_cast<size_t>(info.st_size);
        curl.set(CURLOPT_UPLOAD, 1L);
        curl.set(CURLOPT_INFILESIZE_LARGE, curl_off_t{info.st_size});
        curl.set(CURLOPT_READDATA, this);
        curl.set(
            CURLOPT_READFUNCTION, +[](char* to, size_t, size_t size, void* self) {
                return static_cast<ExchangeMachine*>(self)->read_upload(to, size);
            });
    } else if (!request_.body.empty() || is_one_of(request_.method, {"POST", "PUT", "PATCH"})) {
        curl.set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request_.body.size()));
        curl.set(CURLOPT_POSTFIELDS, request_.body.data());
    }
    return {};
}

size_t ExchangeMachine::read_upload(char* to, size_t size) {
    if (hop_.file_bytes_left == 0) return 0;
    const ssize_t got = ::read(hop_.file.get(), to, std::min(size, hop_.file_bytes_left));
    if (got <= 0) {
        hop_.end = got < 0
                       ? Error::from_errno(request_.body_path)
                       : make_error(Code::Aborted, "{} became shorter while it was sent", request_.body_path);
        return CURL_READFUNC_ABORT;
    }
    hop_.file_bytes_left -= static_cast<size_t>(got);
    return static_cast<size_t>(got);
}

Status ExchangeMachine::on_header(std::string_view line) {
    Headers& headers = hop_.head.headers;
    hop_.head_bytes += line.size();
    if (hop_.head_bytes > kHeadBytesMax)
        return to_error({.cause = Cause::Malformed,
                         .detail = fmt::format("its headers are longer than {} bytes", kHeadBytesMax)});
    if (headers.size() > kHeadersMax)
        return to_error(
            {.cause = Cause::Malformed, .detail = fmt::format("it has more than {} headers", kHeadersMax)});
    if (hop_.head_done) return {};  // a trailer
    if (line.starts_with("HTTP/")) {
        headers.clear();  // those of an interim response
    } else if (line.starts_with(' ') || line.starts_with('\t')) {
        if (!headers.empty()) headers.back().second += fmt::format(" {}", trim(line));
    } else if (line.starts_with('\r') || line.starts_with('\n')) {
        hop_.head.status = static_cast<int>(channel_->session().get(CURLINFO_RESPONSE_CODE));
        hop_.head_done = head().status >= 200 || head().status == 101;
        if (!hop_.head_done || request_.upgrade.empty()) return {};
        DROVER_TRY(Socket socket, channel_->duplicate_socket());
        upgraded_ = Connection(std::move(socket));
    } else if (const size_t colon = line.find(':'); colon != line.npos) {
        headers.emplace_back(line.substr(0, colon), trim(line.substr(colon + 1)));
    }
    return {};
}

void ExchangeMachine::run() {
    const auto done = channel_->run();
    if (hop_.end) return;  // a callback knows the cause
    if (!done && upgraded_ && channel_->session().run() == CURLE_GOT_NOTHING &&
        done.error().code() != Code::Cancelled)
        hop_.end = Status();  // libcurl does not count status 101 as a response
    else if (!done)
        hop_.end = done.error();
    else if (*done)
        hop_.end = check_complete();
}

// libcurl accepts a connection that closes within the headers, or without TLS's close_notify.
Status ExchangeMachine::check_complete() const {
    if (!hop_.head_done) return to_error({.cause = Cause::Closed, .detail = "unexpected EOF"});
    if (!url_.tls || client_->options.tls.allow_truncation || channel_->session().server_tls.closed_cleanly())
        return {};
    const bool framed = request_.method == "HEAD" || head().status == 204 || head().status == 304 ||
                        !head().header("content-length").empty() ||
                        to_lower(head().header("transfer-encoding")).ends_with("chunked");
    return framed ? Status() : to_error({.cause = Cause::Closed, .detail = "read: unexpected EOF"});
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
    if (head().status == 303 || (head().status < 303 && request_.method == "POST")) {
        if (request_.method != "HEAD") request_.method = "GET";
        request_.body.clear();
        request_.body_path.clear();
    }
    // OAuth and AWS send credentials in forms.
    if (!trusted && !request_.body.empty() &&
        find_header(request_.headers, "content-type").starts_with("application/x-www-form-urlencoded"))
        return make_error(Code::FailedPrecondition, "refusing to send a form to another origin ({})",
                          next.origin());
    request_.url = next.text();
    return {};
}

Result<std::optional<std::string>> ExchangeMachine::read_now() {
    using Piece = std::optional<std::string>;
    if (hop_.body.empty() && !hop_.end) run();
    if (!hop_.body.empty()) return Piece(std::exchange(hop_.body, {}));
    if (!hop_.end) return Piece();
    channel_.reset();  // frees the connection for the next request
    if (!*hop_.end) return hop_.end->error();
    return Piece("");
}

}  // namespace drover::http
