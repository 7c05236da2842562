// SPDX-License-Identifier: Apache-2.0
#include "http/failure.h"

namespace drover::http {
namespace {

Error without_proxy(const Failure& failure) {
    const std::string &peer = failure.peer, &detail = failure.detail;
    const auto transient = [](std::string text) {
        return Error(Code::Unavailable, std::move(text), Retry::Yes);
    };
    switch (failure.cause) {
        case Cause::Cancelled:
            return {Code::Cancelled, "cancelled"};
        case Cause::Lookup:
            return transient(
                fmt::format("dial tcp: lookup {}: {}", peer, failure.timed_out ? "i/o timeout" : detail));
        case Cause::Connect:
            return transient(fmt::format("dial {} {}: {}", peer.find('/') == peer.npos ? "tcp" : "unix", peer,
                                         failure.timed_out ? "i/o timeout" : "connect: " + detail));
        case Cause::ProxyUnusable:
            if (failure.status == 0) return transient(detail);
            return {Code::Unavailable, fmt::format("status {} to CONNECT {}", failure.status, peer),
                    Retry{failure.status == 429 || failure.status >= 500}};
        case Cause::NoTls:
            return make_error(Code::FailedPrecondition,
                              "tls: {} does not speak TLS; is it http:// instead of https://?", peer);
        case Cause::UntrustedCertificate:
        case Cause::ExpiredCertificate:
        case Cause::WrongName:
        case Cause::ClientCertificate:
        case Cause::Handshake:
            return make_error(Code::FailedPrecondition, "tls: {}: {}", peer, detail);
        case Cause::Timeout:
            return {Code::DeadlineExceeded, "read: i/o timeout", Retry::Yes};
        case Cause::Malformed:
            return {Code::Unavailable, "malformed HTTP response: " + detail};
        case Cause::None:
        case Cause::Closed:
        case Cause::Disconnected:
            break;
    }
    return transient(detail);
}

}  // namespace

Error to_error(const Failure& failure) {
    Error error = without_proxy(failure).with_detail(failure);
    if (failure.proxy.empty()) return error;
    return std::move(error).context("proxy " + failure.proxy);
}

std::string describe(const Failure& failure) {
    const std::string proxy = failure.proxy.empty() ? "" : fmt::format("proxy {}: ", failure.proxy);
    const std::string detail = failure.timed_out ? "timed out" : failure.detail;
    switch (failure.cause) {
        case Cause::Lookup:
            return fmt::format("{}cannot resolve {}{}", proxy, failure.peer,
                               failure.timed_out ? ": timed out" : "");
        case Cause::Connect:
            return fmt::format("{}cannot connect to {}: {}", proxy, failure.peer, detail);
        case Cause::Timeout:
            return proxy + "timed out";
        case Cause::Closed:
            return proxy + "the connection closed before a complete response";
        default:
            return to_error(failure).message();
    }
}

Cause cause_of(const Error& error) {
    const auto* failure = error.detail<Failure>();
    return failure ? failure->cause : Cause::None;
}

}  // namespace drover::http
