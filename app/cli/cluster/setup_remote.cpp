// SPDX-License-Identifier: Apache-2.0
#include "cli/cluster/setup_remote.h"

#include <netdb.h>
#include <sys/socket.h>

#include "base/host_port.h"
#include "tls/authority.h"
#include "tls/join_token.h"

namespace drover::cli {

Result<std::string> parse_server_origin(const std::string& address) {
    constexpr std::string_view kScheme = "https://";
    constexpr int kDefaultHttpPort = 4646;
    // A token in the wrong place must not end up in a DNS query.
    if (tls::parse_join_token(address))
        return Error(Code::InvalidArgument, "expected the address before the token");
    auto text = address.substr(address.starts_with(kScheme) ? kScheme.size() : 0);
    if (text.ends_with('/')) text.pop_back();
    const auto parsed = parse_host_port(text);
    if (!parsed || parsed->host.empty() || text.find_first_of("/@?#") != std::string::npos)
        return make_error(Code::InvalidArgument,
                          "invalid address {:?}: expected a server's HOST or HOST:PORT", address);
    return std::string(kScheme) +
           join_host_port(parsed->host, parsed->port ? parsed->port : kDefaultHttpPort);
}

Error with_server_advice(Error error) {
    const auto* failure = error.detail<http::Failure>();
    auto text = fmt::format("{}\n{}", error.message(),
                            failure && !failure->proxy.empty()
                                ? "Check the proxy, or add the server's host to no_proxy."
                                : "Check that a server, not a client, is running there, and that this is its "
                                  "HTTPS port (4646 by default).");
    return std::move(error).with_message(std::move(text));
}

Result<PinnedServer> connect_pinned(const std::string& origin, const std::string& fingerprint,
                                    const http::ProxyOptions& proxy) {
    constexpr std::string_view kPath = "/v1/cluster/ca?stale";
    PinnedServer server;
    server.endpoint.origin = origin;
    server.endpoint.options.proxy = proxy;
    auto unverified = server.endpoint;
    unverified.options.tls.skip_verify = true;
    cluster::ClusterCAResponse claimed;
    if (const auto fetched = unverified.call(kPath, "", &claimed); !fetched)
        return with_server_advice(
            Error(fetched.error()).context("cannot get the cluster's CA from " + origin));
    auto& trust = server.endpoint.options.tls;
    for (const auto& authority : claimed.authorities())
        if (const auto actual = tls::fingerprint(authority.certificate()); actual && *actual == fingerprint)
            trust.ca_pem = authority.certificate();
    if (trust.ca_pem.empty())
        return make_error(
            Code::Unauthenticated,
            "{} does not have the CA {}: the address and the token are for different clusters, or the "
            "connection is intercepted",
            origin, fingerprint);
    trust.server_name = fmt::format("server.{}.nomad", claimed.region());
    DROVER_CHECK(server.endpoint.call(kPath, "", &server.ca)
                     .context("cannot verify that this is a server of the cluster"));
    return server;
}

std::string local_address_towards(const daemon::AgentEndpoint& server) {
    const auto connection = http::Client(server.options).dial(server.origin);
    sockaddr_storage storage{};
    auto* address = reinterpret_cast<sockaddr*>(&storage);
    socklen_t size = sizeof storage;
    char host[NI_MAXHOST] = "";
    if (!connection || ::getsockname(connection->fd(), address, &size) != 0 ||
        ::getnameinfo(address, size, host, sizeof host, nullptr, 0, NI_NUMERICHOST) != 0)
        return "";
    return host;
}

}  // namespace drover::cli
