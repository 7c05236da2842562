// SPDX-License-Identifier: Apache-2.0
#include "tls/cluster_ca.h"

#include <algorithm>

#include "base/strings.h"
#include "base/uuid.h"
#include "tls/cluster_issuer.h"
#include "tls/join_token.h"

namespace drover::tls {
namespace {

constexpr int kClusterCaDays = 3650;
constexpr size_t kServerHostsMax = 32, kServerHostBytesMax = 253;

}  // namespace

Status check_certificate_ttl(int64_t ttl_ns) {
    if (ttl_ns >= kCertificateTtlMinNs && ttl_ns <= kCertificateTtlMaxNs) return {};
    return make_error(Code::InvalidArgument, "the certificate lifetime is {}, expected {} to {}",
                      format_duration(ttl_ns), format_duration(kCertificateTtlMinNs),
                      format_duration(kCertificateTtlMaxNs));
}

Result<Authority> create_cluster_ca() {
    return Authority::create({.subject = {{"CN", std::string(kClusterCaNamePrefix) + new_uuid()}},
                              .days = kClusterCaDays,
                              .domains = {},
                              .valid_from_epoch = true});
}

Result<std::vector<std::string>> agent_certificate_names(std::string_view role, const std::string& region,
                                                         const std::vector<std::string>& hosts) {
    std::vector<std::string> names{fmt::format("{}.{}.nomad", role, region)};
    if (role != kServerRole) return names;
    if (hosts.size() > kServerHostsMax)
        return make_error(Code::InvalidArgument, "{} host names were requested, expected at most {}",
                          hosts.size(), kServerHostsMax);
    names.insert(names.end(), {"localhost", "127.0.0.1", "::1"});
    for (const auto& given : hosts) {
        auto host = to_lower(given);
        if (std::ranges::find(names, host) != names.end()) continue;
        if (host.empty() || host.size() > kServerHostBytesMax || host.ends_with('.') ||
            host.ends_with(".nomad") ||
            host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_:") != std::string::npos)
            return make_error(Code::InvalidArgument,
                              "invalid host {:?}: expected an IP address, or a DNS name outside .nomad",
                              host.substr(0, kServerHostBytesMax));
        names.push_back(std::move(host));
    }
    return names;
}

}  // namespace drover::tls
