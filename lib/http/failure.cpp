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
            return transient(fmt::format("dial tcp: lookup {}: {}", peer, detail));
        case Cause::Connect:
            return transient(
                fmt::format("dial {} {}: {}", peer.find('/') == peer.npos ? "tcp" : "unix", peer, detail));
        case Cause::ProxyUnusable:
            if (failure.status == 0) return transient(detail);
            return {Code::Unavailable, fmt::format("status {} to CONNECT {}", failure.status, peer),
                    Retry{failure.status == 429 || failure.status >= 500}};
        case Cause::NoTls:
            return make_error(Code::FailedPrecondition,
                              "tls: {} does not speak TLS; is it http:// instead of https://?", peer);
        case Cause::UntrustedCertificate:
        case Cause::ExpiredCertificate:
        case Cause::ClientCertificate:
        case Cause::Handshake:
            return make_error(Code::FailedPrecondition, "tls: {}: {}", peer, detail);
        case Cause::Timeout:
            return {Code::DeadlineExceeded, "read: i/o timeout", Retry::Yes};
        case Cause::Malformed:
            return {Code::Unavailable, "malformed HTTP response: " + detail};
        case Cause::None:
        case Cause::Disconnected:
            break;
    }
    return transient(detail);
}

}  // namespace

Error to_error(const Failure& failure) {
    return failure.proxy.empty() ? without_proxy(failure)
                                 : without_proxy(failure).context("proxy " + failure.proxy);
}

}  // namespace drover::http
