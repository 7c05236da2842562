// SPDX-License-Identifier: Apache-2.0
#include "http/channel.h"

#include <fcntl.h>

#include "base/escape.h"
#include "base/host_port.h"

namespace drover::http {
namespace {

// Sessions without a connection suit any client. Never destroyed, since requests can outlast main().
IdleSessions& unconnected_sessions() {
    constexpr size_t kCountMax = 32;  // health checks start in bursts
    static auto* const sessions = new IdleSessions(kCountMax);
    return *sessions;
}

class CurlTransport final : public Transport {
 public:
    explicit CurlTransport(std::unique_ptr<CurlSession> session) : session_(std::move(session)) {}
    Result<IoResult> read(char* to, size_t size) override {
        const std::lock_guard lock(mutex_);
        return session_->read(to, size);
    }
    Result<IoResult> write(std::string_view bytes) override {
        const std::lock_guard lock(mutex_);
        return session_->write(bytes);
    }

 private:
    std::mutex mutex_;
    const std::unique_ptr<CurlSession> session_;
};

Channel& channel_at(void* self) {
    return *static_cast<Channel*>(self);
}

}  // namespace

Channel::Channel(std::shared_ptr<ClientState> client, Url url, Options options)
    : client_(std::move(client)), url_(std::move(url)), options_(options) {}

Channel::~Channel() {
    if (!session_ || options_.use == Use::Raw) return;
    if (options_.use == Use::Shared)
        client_->idle.put(url_.origin(), std::move(session_));
    else
        unconnected_sessions().put("", std::move(session_));
}

Status Channel::open() {
    const bool shared = options_.use == Use::Shared;
    DROVER_TRY(session_, shared ? client_->idle.take(url_.origin()) : unconnected_sessions().take(""));
    CurlSession& curl = *session_;
    curl.set(CURLOPT_URL, url_.origin().c_str());
    curl.set(CURLOPT_PROTOCOLS_STR, "http,https");
    curl.set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
    curl.set(CURLOPT_USERAGENT, "drover");
    curl.set(CURLOPT_NOSIGNAL, 1L);
    curl.set(CURLOPT_QUICK_EXIT, 1L);  // abandons a DNS lookup instead of waiting for it
    curl.set(CURLOPT_DNS_CACHE_TIMEOUT, 0L);
    curl.set(CURLOPT_FRESH_CONNECT, long{!shared});
    curl.set(CURLOPT_FORBID_REUSE, long{options_.use == Use::Exclusive});
    curl.set(CURLOPT_CONNECT_ONLY, long{options_.use == Use::Raw});
    const int64_t connect_ns = std::min(options_.deadline - mono_now(), client_->options.connect_ns);
    curl.set(CURLOPT_CONNECTTIMEOUT_MS, std::max<long>(1, connect_ns / kMillisecond));
    curl.set(CURLOPT_OPENSOCKETDATA, this);
    curl.set(
        CURLOPT_OPENSOCKETFUNCTION,
        +[](void* self, curlsocktype, curl_sockaddr* to) { return channel_at(self).open_socket(*to); });
    curl.set(CURLOPT_PREREQDATA, this);
    curl.set(
        CURLOPT_PREREQFUNCTION, +[](void* self, char*, char*, int, int) {
            if (!channel_at(self).may_send()) return CURL_PREREQFUNC_ABORT;
            channel_at(self).sent_ = true;
            return CURL_PREREQFUNC_OK;
        });
    DROVER_CHECK(set_route());
    return set_tls();
}

Status Channel::set_route() {
    CurlSession& curl = *session_;
    // Empty values keep libcurl from reading the proxy variables.
    curl.set(CURLOPT_PROXY, "");
    curl.set(CURLOPT_NOPROXY, "");
    if (const std::string& path = client_->options.unix_socket; !path.empty()) {
        DROVER_TRY(first_address_, unix_address(path));
        curl.set(CURLOPT_UNIX_SOCKET_PATH, path.c_str());
        return {};
    }
    auto proxy = proxy_for(client_->options.proxy, url_);
    if (!proxy) {
        const Failure failure{.cause = Cause::ProxyUnusable, .detail = proxy.error().message()};
        return std::move(proxy).error().with_detail(failure);
    }
    proxy_ = std::move(*proxy);
    if (!proxy_) return {};
    for (const auto& address : numeric_address(url_.host, url_.port)) DROVER_CHECK(approve(address));
    const Url& at = proxy_->url;
    // As with Docker, a SOCKS proxy resolves the names.
    curl.set(CURLOPT_PROXY, (proxy_->socks ? "socks5h://" + proxy_->name() : at.origin()).c_str());
    curl.set(CURLOPT_SOCKS5_AUTH, CURLAUTH_BASIC);
    curl.set(CURLOPT_HTTPPROXYTUNNEL, long{options_.use == Use::Raw});
    curl.set(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    if (!at.user_info.empty()) curl.set(CURLOPT_PROXYUSERPWD, percent_encode(at.user_info, ":").c_str());
    return {};
}

// libcurl requires a verified chain. TlsClient supplies the CAs, and makes the name part of that
// verification.
Status Channel::set_tls() {
    if (url_.tls) {
        DROVER_TRY(tls_, client_->tls());
    }
    if (proxy_ && proxy_->url.tls) {
        DROVER_TRY(proxy_tls_, client_->proxy_tls());
    }
    if (!tls_ && !proxy_tls_) return {};
    CurlSession& curl = *session_;
    for (const auto option : {CURLOPT_CAINFO, CURLOPT_CAPATH, CURLOPT_PROXY_CAINFO, CURLOPT_PROXY_CAPATH})
        curl.set(option, nullptr);
    for (const auto option : {CURLOPT_SSL_VERIFYHOST, CURLOPT_CA_CACHE_TIMEOUT, CURLOPT_SSL_SESSIONID_CACHE,
                              CURLOPT_SSL_ENABLE_ALPN})
        curl.set(option, 0L);
    curl.set(CURLOPT_SSL_VERIFYPEER, long{!client_->options.tls.skip_verify});
    curl.set(CURLOPT_SSL_CTX_DATA, this);
    curl.set(
        CURLOPT_SSL_CTX_FUNCTION, +[](CURL*, void* connection, void* self) {
            return channel_at(self).attach_tls(static_cast<ssl_ctx_st*>(connection)) ? CURLE_OK
                                                                                     : CURLE_SSL_CERTPROBLEM;
        });
    // libcurl sends the URL's host as the server name.
    if (const auto named = parse_url("https://" + client_->options.tls.server_name); named && tls_) {
        curl.set(CURLOPT_URL, named->origin().c_str());
        connect_to_ = "::" + join_host_port(url_.host, url_.port);
        connect_to_list_.data = connect_to_.data();
        curl.set(CURLOPT_CONNECT_TO, &connect_to_list_);
    }
    return {};
}

bool Channel::attach_tls(ssl_ctx_st* connection) {
    if (++handshakes_ == 1 && proxy_ && proxy_tls_)
        return session_->proxy_tls.attach(connection, proxy_tls_, proxy_->url.host);
    return tls_ && session_->server_tls.attach(connection, tls_, url_.host);
}

Status Channel::approve(const Address& address) const {
    if (!client_->options.check_address) return {};
    DROVER_TRY(const auto destination, parse_host_port(address.text()));
    return client_->options.check_address(destination.host);
}

// libcurl would repeat any request after a reused connection has closed, although it may have taken effect.
bool Channel::may_send() {
    if (sent_ && !options_.repeatable) refusal_ = to_error({.cause = Cause::Closed, .detail = "EOF"});
    return !refusal_;
}

int Channel::open_socket(const curl_sockaddr& to) {
    if (!may_send()) return CURL_SOCKET_BAD;
    sent_ = false;
    handshakes_ = 0;
    session_->server_tls = session_->proxy_tls = {};
    Address address{.size = std::min<socklen_t>(to.addrlen, sizeof(sockaddr_storage))};
    std::memcpy(&address.storage, &to.addr, address.size);
    if (!first_address_) first_address_ = address;
    if (Status approved = proxy_ ? Status() : approve(address); !approved) {
        refusal_ = std::move(approved).error();
        return CURL_SOCKET_BAD;
    }
    socket_ = ::socket(to.family, to.socktype | SOCK_CLOEXEC | SOCK_NONBLOCK, to.protocol);
    if (socket_ < 0 && errno != EAFNOSUPPORT) refusal_ = Error::from_errno("socket");
    if (socket_ >= 0 && to.family != AF_UNIX) keep_alive(socket_);
    return socket_;
}

Result<bool> Channel::run() {
    if (!cancelled() && !std::exchange(started_, true)) {
        session_->start(options_.canceller);
        session_->run();  // a local connection is ready at once, so the next run can send without a wait
    }
    const auto code = cancelled() ? std::nullopt : session_->run();
    if (cancelled()) return to_error({Cause::Cancelled});
    if (refusal_) return *refusal_;
    if (code && *code != CURLE_OK) return to_error(classify(*code));
    return code.has_value();
}

Step Channel::wait() const {
    if (mono_now() >= options_.deadline) return to_error(classify(CURLE_OPERATION_TIMEDOUT));
    return session_->wait(options_.deadline);
}

Step Channel::connect() {
    if (!session_) DROVER_CHECK(open());
    DROVER_TRY(const bool done, run());
    return done ? Step() : wait();
}

Result<Socket> Channel::duplicate_socket() const {
    UniqueFd copy(::fcntl(socket_, F_DUPFD_CLOEXEC, 0));
    if (!copy) return Error::from_errno("duplicate a socket");
    return Socket(std::move(copy), options_.canceller);
}

Result<Connection> Channel::take_connection() {
    socket_ = session_->get<curl_socket_t>(CURLINFO_ACTIVESOCKET);
    DROVER_TRY(Socket socket, duplicate_socket());
    if (!tls_ && !proxy_tls_) return Connection(std::move(socket));
    return Connection(std::move(socket), std::make_unique<CurlTransport>(std::move(session_)));
}

std::string Channel::forwarding_proxy() const {
    return proxy_ && !proxy_->socks && !url_.tls ? proxy_->name() : "";
}

std::optional<Failure> Channel::tls_failure(CURLcode code, bool at_proxy) const {
    if (!(at_proxy ? proxy_tls_ : tls_)) return std::nullopt;
    const TlsClient& tls = at_proxy ? session_->proxy_tls : session_->server_tls;
    // With TLS 1.3, the server can reset the connection before its alert has been read.
    if (tls.lacks_requested_certificate() &&
        (tls.failure().cause == Cause::ClientCertificate || (code == CURLE_SEND_ERROR && handshakes_ > 0)))
        return Failure{.cause = Cause::ClientCertificate,
                       .detail = "certificate required, but no client certificate was sent"};
    if (tls.failure().cause != Cause::None) return tls.failure();
    if (code != CURLE_SSL_CONNECT_ERROR && code != CURLE_PEER_FAILED_VERIFICATION &&
        code != CURLE_SSL_CERTPROBLEM)
        return std::nullopt;
    // libcurl passes on OpenSSL's reason only as text.
    const std::string text = session_->message(code);
    if (text.find("wrong version number") != text.npos || text.find("packet length too long") != text.npos)
        return Failure{Cause::NoTls};
    if (code == CURLE_SSL_CONNECT_ERROR && text.find("SSL routines") == text.npos)
        return Failure{.cause = Cause::Closed, .detail = "tls handshake: unexpected EOF"};
    return Failure{.cause = Cause::Handshake, .detail = text};
}

Failure Channel::classify(CURLcode code) const {
    const bool at_proxy = proxy_ && !sent_ && handshakes_ <= (proxy_tls_ ? 1 : 0);
    const std::string proxy = proxy_ && at_proxy ? proxy_->name() : "";
    const Url& peer = proxy_ && at_proxy ? proxy_->url : url_;
    const bool late = code == CURLE_OPERATION_TIMEDOUT;
    if (late && sent_) return {Cause::Timeout};
    if (code == CURLE_COULDNT_RESOLVE_HOST || code == CURLE_COULDNT_RESOLVE_PROXY ||
        (late && !first_address_))
        return {.cause = Cause::Lookup,
                .peer = peer.host,
                .detail = "cannot resolve the name",  // libcurl does not report why
                .proxy = proxy,
                .timed_out = late};
    if (late) return {.cause = Cause::Connect, .peer = url_.authority(), .proxy = proxy, .timed_out = true};
    if (const auto status = static_cast<int>(session_->get(CURLINFO_HTTP_CONNECTCODE));
        at_proxy && status >= 300)
        return {Cause::ProxyUnusable, url_.authority(), "", proxy, status};
    const auto number = static_cast<int>(session_->get(CURLINFO_OS_ERRNO));
    const std::string text = session_->message(code);
    if (code == CURLE_COULDNT_CONNECT && first_address_)
        return {.cause = Cause::Connect,
                .peer = first_address_->text(),
                .detail = number != 0 ? errno_text(number) : text,
                .proxy = proxy,
                .system_errno = number};
    if (const auto tls = tls_failure(code, at_proxy); tls && (sent_ || handshakes_ > 0))
        return {tls->cause, peer.authority(), tls->detail, proxy};
    if (code == CURLE_PROXY && session_->get(CURLINFO_PROXY_ERROR) == CURLPX_REPLY_NOT_ALLOWED)
        return {Cause::ProxyUnusable, "", "its rules do not allow a connection to " + url_.authority(),
                proxy};
    if (at_proxy) return {Cause::ProxyUnusable, "", text, proxy};
    switch (code) {
        case CURLE_GOT_NOTHING:
            return {.cause = Cause::Closed, .detail = "EOF"};
        case CURLE_PARTIAL_FILE:
            return {.cause = Cause::Closed, .detail = "unexpected EOF"};
        case CURLE_SEND_ERROR:
        case CURLE_RECV_ERROR:
            return {.cause = Cause::Disconnected,
                    .detail = (code == CURLE_SEND_ERROR ? "write: " : "read: ") +
                              (number == ECONNRESET || number == EPIPE ? errno_text(number) : text)};
        case CURLE_UNSUPPORTED_PROTOCOL:
            return {.cause = Cause::Malformed, .detail = "expected an HTTP/1 status line"};
        case CURLE_WEIRD_SERVER_REPLY:
            return {.cause = Cause::Malformed, .detail = text};
        case CURLE_OUT_OF_MEMORY:  // also for libcurl's fixed limits
            return {.cause = Cause::Malformed, .detail = "a header is too long"};
        default:
            return {.cause = Cause::Disconnected, .detail = text};
    }
}

}  // namespace drover::http
