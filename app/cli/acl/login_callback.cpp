// SPDX-License-Identifier: Apache-2.0
#include "cli/acl/login_callback.h"

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>

#include "api/server/request.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/host_port.h"

namespace drover::cli {
namespace {

constexpr int64_t kLoginTimeoutNs = 10 * kMinute;
// How long to wait for a request on a new connection. Browsers open connections that they never use.
constexpr int64_t kBrowserTimeoutNs = 2 * kSecond;
constexpr size_t kHeadBytesMax = 64u << 10;

bool readable(int fd, int64_t until) {
    pollfd wanted{fd, POLLIN, 0};
    const auto left = std::max<int64_t>(0, until - mono_now());
    return ::poll(&wanted, 1, static_cast<int>(left / kMillisecond)) > 0;
}

// Returns the target of a GET request, or an empty string if none arrives in time.
std::string read_target(int fd) {
    const auto until = mono_now() + kBrowserTimeoutNs;
    std::string head;
    while (head.find("\r\n\r\n") == std::string::npos) {
        char bytes[4096];
        const auto got =
            head.size() < kHeadBytesMax && readable(fd, until) ? ::recv(fd, bytes, sizeof bytes, 0) : 0;
        if (got <= 0) return "";
        head.append(bytes, static_cast<size_t>(got));
    }
    constexpr std::string_view kGet = "GET ";
    const auto end = head.find(' ', kGet.size());
    return head.starts_with(kGet) && end != std::string::npos ? head.substr(kGet.size(), end - kGet.size())
                                                              : "";
}

void respond(int fd, std::string_view status, std::string_view text) {
    const auto reply = fmt::format(
        "HTTP/1.1 {}\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {}\r\nConnection: "
        "close\r\n\r\n{}",
        status, text.size(), text);
    static_cast<void>(::send(fd, reply.data(), reply.size(), MSG_NOSIGNAL));
    ::shutdown(fd, SHUT_WR);
}

}  // namespace

Result<LoginCallback> LoginCallback::listen(const std::string& address) {
    DROVER_TRY(const auto where, parse_host_port(address));
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    if (const int unknown =
            ::getaddrinfo(where.host.c_str(), std::to_string(where.port).c_str(), &hints, &found);
        unknown != 0)
        return make_error(Code::InvalidArgument, "{}: {}", address, ::gai_strerror(unknown));
    const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> all(found, ::freeaddrinfo);
    // Listening on the first address is enough, because browsers try all addresses of a host.
    UniqueFd listener(::socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const int on = 1;
    ::setsockopt(listener.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (!listener || ::bind(listener.get(), found->ai_addr, found->ai_addrlen) != 0 ||
        ::listen(listener.get(), 16) != 0)
        return Error::from_errno(fmt::format("cannot listen on {}", address));
    return LoginCallback(std::move(listener));
}

Result<LoginCallback::Authorization> LoginCallback::wait_for_code(const std::string& state) const {
    const auto until = mono_now() + kLoginTimeoutNs;
    while (readable(listener_.get(), until)) {
        const UniqueFd browser(::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC));
        if (!browser) continue;
        api::Request request;
        const auto target = read_target(browser.get());
        if (target.empty()) continue;
        if (!api::parse_target(target, request) || request.param("state") != state) {
            respond(browser.get(), "404 Not Found",
                    "This request does not belong to the pending drover login.\n");
            continue;
        }
        if (const auto code = request.param_or("code", ""); !code.empty()) {
            respond(browser.get(), "200 OK", "Login received. You can go back to the terminal.\n");
            return Authorization{code, request.param_or("iss", "")};
        }
        respond(browser.get(), "200 OK", "The login was refused. See the terminal for details.\n");
        return make_error(Code::PermissionDenied, "the provider refused the login: {} {}",
                          visible(request.param_or("error", "")),
                          visible(request.param_or("error_description", "")));
    }
    return Error(Code::DeadlineExceeded, "the login timed out after 10 minutes");
}

}  // namespace drover::cli
