// SPDX-License-Identifier: Apache-2.0
// One HTTP request and one response as plain values, and the parsing of a request target. Nothing here knows
// Beast, a socket or the cluster; everything is bounded by limits.h. Used by the server, the routes and the
// fuzz target.
#pragma once
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/fd.h"
#include "base/result.h"

namespace drover::api {

struct Request {
    std::string method;                 // as sent; POST has become PUT
    std::string target;                 // as sent
    std::vector<std::string> segments;  // of the path, still escaped; no leading empty one
    std::vector<std::pair<std::string, std::string>> query;  // decoded, in order
    std::map<std::string, std::string> headers;  // names in lower case; repeated ones joined by ", "
    std::string body;
    std::shared_ptr<const UniqueFd> body_file;  // instead, where the route takes one; it has no name
    std::string remote;                         // the client's address, for logs
    bool of_task = false;                       // it came by the socket of a task

    // The first value of a parameter; nullopt when it was not given.
    std::optional<std::string> param(std::string_view name) const;
    std::vector<std::string> params(std::string_view name) const;
    std::string param_or(std::string_view name, std::string_view fallback) const;
    // As Go's ParseBool reads it; the fallback when it was not given or has no value, InvalidArgument for anything
    // else.
    Result<bool> flag(std::string_view name, bool fallback = false) const;
    std::string header(std::string_view lower_name) const;  // empty when absent
    bool wants_websocket() const;
    // False when a browser says that a page of another site asks: such a page must not get a shell.
    bool same_origin() const;
    bool http10 = false;  // a client that knows no chunked bodies
};

struct Response {
    int status = 200;
    std::string content_type = "application/json";  // empty: none is sent
    std::vector<std::pair<std::string, std::string>> headers;
    std::string body;
};

// Splits and decodes an origin-form target. InvalidArgument for a bad escape, an over-long path, too many
// parameters.
Status parse_target(std::string_view target, Request& request);

// Decodes %XX (and '+' as a space when `plus_is_space`); nullopt for a bad escape.
std::optional<std::string> unescape(std::string_view text, bool plus_is_space);

// A browser cannot give a WebSocket headers of its own, only the protocols that it offers. So it offers this
// one, which the server agrees to, and "bearer.SECRET" beside it.
inline constexpr std::string_view kExecProtocol = "drover.exec";

// The secret that the caller has sent; empty: none.
std::string token_of(const Request& request);

// Of an address as Request.remote has it: "127.0.0.1:4646", "[::1]:4646", "@" for a unix socket.
bool is_loopback(std::string_view address);

// Go's strconv.ParseBool.
std::optional<bool> parse_bool(std::string_view text);

// Indents compact JSON text as Go's MarshalIndent does; leaves anything that is not JSON unchanged in
// content.
std::string indent_json(std::string_view compact, int spaces);

// gzip of `body`, or nullopt when it would not get smaller.
std::optional<std::string> gzip(std::string_view body);

}  // namespace drover::api
