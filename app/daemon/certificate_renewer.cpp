// SPDX-License-Identifier: Apache-2.0
#include "daemon/certificate_renewer.h"

#include <algorithm>
#include <random>

#include "agent/link/remote_cluster.h"
#include "base/backoff.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "server-lite/joinable_server.h"
#include "tls/renewal.h"

namespace drover::daemon {
namespace {

// Renewal writes no log entry, so it can be frequent. That spreads a new CA quickly, and leaves nearly the
// whole lifetime for an outage.
constexpr int64_t kRenewalDelayMinNs = kSecond, kRenewalDelayMaxNs = kHour;
constexpr int64_t kRenewalRetryMaxNs = 15 * kSecond;
constexpr int64_t kRenewalWarningIntervalNs = 5 * kMinute;
constexpr int64_t kClockCheckIntervalNs = 10 * kSecond, kViewCheckIntervalNs = 2 * kSecond;

bool is_granted(const Result<IssuedCredentials>& offer) {
    return offer && !offer->response.stale();
}

bool is_denied(const Result<IssuedCredentials>& offer) {
    return !offer && offer.error().code() == Code::PermissionDenied;
}

}  // namespace

CertificateRenewer::CertificateRenewer(EnrolledAgent parts, Load load)
    : agent_(std::move(parts)), load_(std::move(load)), thread_([this] { run(); }) {}

CertificateRenewer::~CertificateRenewer() {
    {
        const std::lock_guard lock(mutex_);
        canceller_.cancel();
    }
    wake_.notify_all();
    thread_.join();
}

void CertificateRenewer::renew_soon() {
    const std::lock_guard lock(mutex_);
    requested_ = true;
    wake_.notify_all();
}

bool CertificateRenewer::files_are_outdated() {
    const std::lock_guard lock(mutex_);
    return outdated_file_ && *outdated_file_ == read_certificate_file();
}

void CertificateRenewer::run() {
    std::random_device random;
    Backoff backoff(kRenewalDelayMinNs, kRenewalRetryMaxNs);
    int64_t warned_at = 0;
    Code warned_of = Code::Ok;
    for (;;) {
        if (agent_.server) view_ = agent_.server->cluster_view();
        const auto renewed = renew();
        if (canceller_.cancelled()) return;
        if (renewed) {
            log::info("agent.tls", "renewed the certificate");
            warned_of = Code::Ok;
        } else if (backoff.retries() > 1 &&  // a short failure is normal during an election
                   (renewed.error().code() != warned_of ||
                    mono_now() - warned_at > kRenewalWarningIntervalNs)) {
            log::warn("agent.tls", "cannot renew the certificate", {{"error", renewed.error().message()}});
            warned_of = renewed.error().code();
            warned_at = mono_now();
        }
        const int64_t remaining = tls::usable_ns(*agent_.identity);
        int64_t delay = remaining > 0 ? std::clamp(remaining / 3, kRenewalDelayMinNs, kRenewalDelayMaxNs)
                                      : kRenewalRetryMaxNs;
        // A server without a leader keeps renewing, since that is also how it rejoins.
        if (renewed && (!agent_.server || view_.healthy))
            backoff.reset();
        else
            delay = std::min(delay, backoff.next());
        if (!sleep(with_jitter(delay, random()))) return;
    }
}

Status CertificateRenewer::renew() {
    auto offers = collect_offers();
    if (canceller_.cancelled()) return Error(Code::Cancelled, "the agent is stopping");
    const auto granted = std::ranges::find_if(offers, is_granted);
    if (granted == offers.end()) {
        const auto denied = std::ranges::find_if(offers, is_denied);
        if (denied == offers.end()) return fall_back(std::move(offers));
        removed_ = true;
        return denied->error();
    }
    removed_ = false;
    const IssuedCredentials& issued = **granted;
    const auto installed = install(issued);
    const auto adopted =
        agent_.server ? agent_.server->adopt_gossip_keyring(issued.response.gossip_keyring()) : Status();
    connect(issued.response);
    return installed ? adopted : installed;
}

// Asks one server, and then all others at once, so that addresses that are gone cost only one timeout.
CertificateRenewer::Offers CertificateRenewer::collect_offers() const {
    auto addresses = sources_.addresses();
    Offers offers;
    if (view_.healthy) {
        offers.push_back(checked(sources_.ask_own_server()));
    } else if (!agent_.server && !addresses.empty()) {
        offers.push_back(checked(sources_.ask(addresses.front())));
        addresses.erase(addresses.begin());
    }
    if (!offers.empty() && (is_granted(offers.front()) || is_denied(offers.front()))) return offers;
    std::vector<std::future<Result<IssuedCredentials>>> requests;
    for (const auto& address : addresses)
        requests.push_back(std::async([this, address] { return sources_.ask(address); }));
    for (auto& request : requests) offers.push_back(checked(request.get()));
    if (offers.empty())
        offers.emplace_back(
            Error(Code::Unavailable, "no server address is known: repeat `drover cluster join`"));
    return offers;
}

Result<IssuedCredentials> CertificateRenewer::checked(Result<IssuedCredentials> offer) const {
    if (!offer) return offer;
    DROVER_TRY(const auto next, offer->verify());
    DROVER_CHECK(tls::check_replacement(*agent_.identity, *next));
    return offer;
}

// Installs the best certificate that is available without a leader, so that the servers can elect one. Always
// returns an error, because only the leader is sure to have the current CA.
Status CertificateRenewer::fall_back(Offers offers) {
    if (agent_.server && !removed_) {
        offers.push_back(checked(sources_.sign_locally()));
        // The state can have a newer CA than the copy on disk. The other servers then get that one from this
        // server, and stop trusting the older one.
        if (auto offer = checked(sources_.sign_from_state())) offers.push_back(std::move(offer));
    }
    std::vector<std::string> errors;
    cluster::EnrollResponse reachable;
    auto best = agent_.identity;
    IssuedCredentials* chosen = nullptr;
    for (auto& offer : offers) {
        if (!offer) errors.push_back(offer.error().message());
        if (!offer || removed_) continue;
        reachable.mutable_servers()->MergeFrom(offer->response.servers());
        if (const auto next = offer->verify(); next && tls::is_better_fallback(*best, **next)) {
            best = *next;
            chosen = &*offer;
        }
    }
    if (chosen) {
        chosen->response.clear_servers();  // keeps the leader's list, which is more complete
        DROVER_CHECK(install(*chosen));
        log::info("agent.tls", "no leader is reachable, so this server renewed its certificate without one");
    }
    connect(reachable);
    return Error(Code::Unavailable, errors.empty() ? "the servers have no leader" : join(errors, "; "));
}

Status CertificateRenewer::install(const IssuedCredentials& credentials) {
    auto stored = store_credentials(agent_.config.data_dir(), credentials);
    {
        const std::lock_guard lock(mutex_);
        outdated_file_.reset();
        if (!stored) outdated_file_ = read_certificate_file();
    }
    DROVER_CHECK(load_(stored ? nullptr : &credentials));
    return std::move(stored).context("the new certificate is in use, but only in memory");
}

// Gives the servers of a response to the client, or joins those that this server's gossip does not see.
void CertificateRenewer::connect(const cluster::EnrollResponse& response) {
    std::vector<std::string> addresses;
    for (const auto& peer : response.servers())
        if (std::ranges::count(view_.live_servers, peer.http()) == 0)
            addresses.push_back(agent_.server ? peer.serf() : peer.rpc());
    if (addresses.empty()) return;
    if (!agent_.server) return agent_.remote->set_discovered(std::move(addresses));
    // In the background, since an unreachable gossip port must not delay the next renewal.
    if (joining_.valid() && joining_.wait_for(std::chrono::seconds(0)) == std::future_status::timeout) return;
    joining_ = std::async([this, addresses] {
        if (const auto joined = agent_.server->join_discovered(addresses); !joined)
            log::info("agent.tls", "cannot join the other servers yet",
                      {{"error", joined.error().message()}});
    });
}

std::string CertificateRenewer::read_certificate_file() const {
    return read_file(join_path(agent_.config.data_dir(), kAgentCertificateFile), kCredentialBytesMax)
        .value_or("");
}

bool CertificateRenewer::sleep(int64_t ns) {
    // Watch both clocks: the monotonic one stops during suspend, and the wall clock can be set back.
    const int64_t mono_end = mono_now() + ns, wall_start = unix_now();
    const int64_t interval = agent_.server ? kViewCheckIntervalNs : kClockCheckIntervalNs;
    std::unique_lock lock(mutex_);
    while (!canceller_.cancelled()) {
        const int64_t left = std::min({mono_end - mono_now(), wall_start + ns - unix_now(), interval});
        if (std::exchange(requested_, false) || left <= 0) return true;
        wake_.wait_for(lock, std::chrono::nanoseconds(left));
        if (agent_.server && agent_.server->cluster_view() != view_) requested_ = true;
        if (unix_now() < wall_start && tls::usable_ns(*agent_.identity) == 0) requested_ = true;
    }
    return false;
}

}  // namespace drover::daemon
