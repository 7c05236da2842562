// SPDX-License-Identifier: Apache-2.0
#include "daemon/certificate_renewer.h"

#include <algorithm>
#include <random>

#include "agent/link/known_servers.h"
#include "base/backoff.h"
#include "base/files.h"
#include "base/host_port.h"
#include "base/log.h"
#include "base/strings.h"
#include "server-lite/ca/local_issuer.h"
#include "tls/authority.h"

namespace drover::daemon {
namespace {

// Renewal writes no log entry, so it can be frequent. That spreads a new CA quickly, and leaves nearly the
// whole lifetime for an outage.
constexpr int64_t kRenewalDelayMinNs = kSecond, kRenewalDelayMaxNs = kHour;
constexpr int64_t kRenewalRetryMaxNs = 15 * kSecond;
constexpr int64_t kRenewalTimeoutMinNs = 2 * kSecond, kRenewalTimeoutMaxNs = 10 * kSecond;
constexpr int64_t kSignLocallyBeforeNs = 5 * kMinute;
constexpr int64_t kRenewalWarningIntervalNs = 5 * kMinute;
constexpr int64_t kClockCheckIntervalNs = 10 * kSecond;

}  // namespace

CertificateRenewer::CertificateRenewer(Options options)
    : options_(std::move(options)), thread_([this] { run(); }) {}

CertificateRenewer::~CertificateRenewer() {
    {
        const std::lock_guard lock(mutex_);
        canceller_.cancel();
    }
    stopping_.notify_all();
    thread_.join();
}

void CertificateRenewer::run() {
    std::random_device random;
    Backoff backoff(kRenewalDelayMinNs, kRenewalRetryMaxNs);
    int64_t warned_at = 0;
    Code warned_of = Code::Ok;
    for (;;) {
        const auto renewed = renew();
        if (canceller_.cancelled()) return;
        if (renewed) {
            log::info("agent.tls", "renewed the certificate");
            backoff.reset();
            warned_of = Code::Ok;
        } else if (backoff.retries() > 0 &&  // one failure is normal during an election
                   (renewed.error().code() != warned_of ||
                    mono_now() - warned_at > kRenewalWarningIntervalNs)) {
            log::warn("agent.tls", "cannot renew the certificate", {{"error", renewed.error().message()}});
            warned_of = renewed.error().code();
            warned_at = mono_now();
        }
        const int64_t remaining = remaining_ns();
        int64_t delay = remaining > 0 ? std::clamp(remaining / 3, kRenewalDelayMinNs, kRenewalDelayMaxNs)
                                      : kRenewalRetryMaxNs;
        if (!renewed) delay = std::min(delay, backoff.next());
        if (!sleep(with_jitter(delay, random()))) return;
    }
}

Status CertificateRenewer::renew() {
    AgentEndpoint server;
    server.options.tls.identity = options_.identity;
    server.options.tls.names = {fmt::format("server.{}.nomad", options_.config.region())};
    server.canceller = &canceller_;
    // One unresponsive server must not use up the rest of a short lifetime.
    const int64_t remaining = remaining_ns();
    server.timeout_ns = remaining > 0 ? std::clamp(remaining / 4, kRenewalTimeoutMinNs, kRenewalTimeoutMaxNs)
                                      : kRenewalTimeoutMaxNs;
    std::vector<std::string> errors;
    for (const auto& address : server_addresses()) {
        server.origin = "https://" + address;
        const auto issued = request_credentials(server, options_.config);
        if (issued) return install(*issued);
        if (canceller_.cancelled() || issued.error().code() == Code::PermissionDenied) return issued.error();
        errors.push_back(fmt::format("{}: {}", address, issued.error().message()));
    }
    if (errors.empty()) errors.emplace_back("no server address is known: repeat `drover cluster join`");
    if (options_.server && remaining_ns() < kSignLocallyBeforeNs)
        if (const auto local = sign_locally(); !local) errors.push_back(local.error().message());
    // Report a failure after signing locally too: the local copy of the CA may be stale.
    return Error(Code::Unavailable, join(errors, "; "));
}

Status CertificateRenewer::sign_locally() {
    DROVER_TRY(const auto signing, tls::create_signing_request());
    DROVER_TRY(const auto own, server::issue_own_certificate(*options_.server, signing.pem,
                                                             certificate_hosts(options_.config)));
    IssuedCredentials issued{{}, signing.key_pem};
    issued.response.set_certificate(own.certificate);
    issued.response.set_trust_bundle(own.trust_bundle);
    DROVER_CHECK(install(issued));
    log::info("agent.tls", "no leader is reachable, so this server signed its own certificate");
    return {};
}

Status CertificateRenewer::install(const IssuedCredentials& credentials) {
    DROVER_CHECK(store_credentials(options_.config.data_dir(), credentials));
    return options_.reload();
}

std::vector<std::string> CertificateRenewer::server_addresses() const {
    const auto& config = options_.config;
    std::vector<std::string> addresses;
    const auto add = [&](const std::string& address) {
        if (address == config.advertise().http() && !addresses.empty()) return;  // this agent again
        if (!address.empty() && std::ranges::count(addresses, address) == 0) addresses.push_back(address);
    };
    if (options_.server) add(local_http_address(config));
    const auto saved = read_file(join_path(config.data_dir(), kEnrollmentServersFile), kCredentialBytesMax);
    for (const auto& line : split(saved.value_or(""), '\n')) add(std::string(trim(line)));
    // All servers may have been replaced since the last renewal. Heartbeats report only their RPC addresses.
    for (const auto& rpc : agent::load_servers(client_state_dir(config)).value_or(std::vector<std::string>()))
        if (const auto parsed = parse_host_port(rpc))
            add(join_host_port(parsed->host, config.ports().http()));
    return addresses;
}

int64_t CertificateRenewer::remaining_ns() const {
    const auto chain = tls::read_certificates(options_.identity->pems()->certificate);
    return chain ? tls::certificate_info(chain->front().get()).expires - unix_now() : -1;
}

bool CertificateRenewer::sleep(int64_t ns) {
    // Watch both clocks: the monotonic one stops during suspend, and the wall clock can be set back.
    const int64_t mono_end = mono_now() + ns, wall_end = unix_now() + ns;
    std::unique_lock lock(mutex_);
    while (!canceller_.cancelled()) {
        const int64_t left = std::min({mono_end - mono_now(), wall_end - unix_now(), kClockCheckIntervalNs});
        if (left <= 0) return true;
        stopping_.wait_for(lock, std::chrono::nanoseconds(left));
    }
    return false;
}

}  // namespace drover::daemon
