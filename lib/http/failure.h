// SPDX-License-Identifier: Apache-2.0
// Why a request got no complete response. Callers decide by the cause, never by the message.
#pragma once
#include <cstdint>
#include <string>

#include "base/result.h"

namespace drover::http {

enum class Cause : uint8_t {
    None,
    Cancelled,
    Lookup,
    Connect,
    ProxyUnusable,  // its address is invalid, or it refused the tunnel
    NoTls,          // the server answered in plain text
    UntrustedCertificate,
    ExpiredCertificate,
    ClientCertificate,  // the server needs one, or rejected ours
    Handshake,          // any other TLS failure
    Timeout,
    Disconnected,
    Malformed,
};

struct Failure {
    Cause cause = Cause::None;
    std::string peer = {};  // a host name, "host:port", or the path of a Unix socket
    std::string detail = {};
    std::string proxy = {};  // "host:port", if the failure is the proxy's
    int status = 0;          // of the proxy's response to CONNECT
};

// Words the failure as Go's HTTP client does, because scripts written for Nomad's CLI match that text.
Error to_error(const Failure& failure);

}  // namespace drover::http
