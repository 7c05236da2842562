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
    WrongName,          // the certificate is for another host
    ClientCertificate,  // the server needs one, or rejected ours
    Handshake,          // any other TLS failure
    Timeout,
    Closed,  // by the server, in an orderly way but too early
    Disconnected,
    Malformed,
};

struct Failure {
    Cause cause = Cause::None;
    std::string peer = {};  // a host name, "host:port", or the path of a Unix socket
    std::string detail = {};
    std::string proxy = {};  // "host:port", if the failure is the proxy's
    int status = 0;          // of the proxy's response to CONNECT
    int system_errno = 0;    // of Connect
    bool timed_out = false;  // replaces the detail of Lookup and Connect
};

// Words the failure as Go's HTTP client does, because scripts written for Nomad's CLI match that text.
// The error has the failure as its detail.
Error to_error(const Failure& failure);

// Words the failure for people.
std::string describe(const Failure& failure);

// Returns Cause::None for any other kind of error.
Cause cause_of(const Error& error);

}  // namespace drover::http
