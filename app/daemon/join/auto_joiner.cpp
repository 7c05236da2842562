// SPDX-License-Identifier: Apache-2.0
#include "daemon/join/auto_joiner.h"

#include <algorithm>
#include <random>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/log.h"
#include "base/strings.h"
#include "daemon/join/lookup.h"

namespace drover::daemon {
namespace {

constexpr std::string_view kJoinComponent = "agent.joiner";
constexpr int64_t kConnectionCheckNs = kSecond;
constexpr int64_t kConsulRetryMaxNs = 15 * kSecond;
constexpr size_t kAddressesPerJoinMax = 64;

// Logs the outcomes of attempts, leaving out repetitions.
class JoinLog {
 public:
    explicit JoinLog(const char* source) : source_(source) {}

    void record(const Result<int>& joined) {
        const auto outcome = joined ? std::to_string(*joined) : joined.error().message();
        if (std::exchange(last_, outcome) == outcome) return;
        if (!joined)
            log::warn(kJoinComponent, "cannot find servers; retrying",
                      {{"source", source_}, {"error", outcome}});
        else
            log::info(kJoinComponent, *joined > 0 ? "discovered servers" : "found no other server yet",
                      {{"source", source_}, {"servers", *joined}});
    }

 private:
    const std::string source_;
    std::string last_;
};

}  // namespace

AutoJoiner::AutoJoiner(Options options) : options_(std::move(options)) {
    const auto& plan = options_.plan;
    // Gossip and the client's link retry literal addresses themselves, but only gossip counts its attempts.
    const bool counts = !options_.server && plan.retry_max > 0 && !plan.retry_addresses.empty();
    if (counts || !plan.queries.empty()) threads_.emplace_back([this] { run_retry_join(); });
    if (plan.consul) threads_.emplace_back([this] { run_consul(); });
}

AutoJoiner::~AutoJoiner() {
    {
        const std::lock_guard lock(mutex_);
        canceller_->cancel();
    }
    wake_.notify_all();
    for (auto& thread : threads_) thread.join();
}

bool AutoJoiner::pause(int64_t ns) {
    std::unique_lock lock(mutex_);
    return !wake_.wait_for(lock, std::chrono::nanoseconds(ns), [this] { return canceller_->cancelled(); });
}

void AutoJoiner::run_retry_join() {
    const auto& plan = options_.plan;
    JoinLog outcomes("retry_join");
    bool ever_joined = false, ever_connected = false;
    int64_t failures = 0;
    for (int64_t delay = 0; pause(delay);) {
        delay = kConnectionCheckNs;
        const bool connected = options_.connected();
        ever_connected = ever_connected || connected;
        // A server with a leader still has to join once, since the entries may name another region.
        if (connected && (ever_joined || !options_.server)) continue;
        const auto joined = contain("server discovery", [&] { return try_retry_join(); });
        if (canceller_->cancelled()) return;
        outcomes.record(joined);
        ever_joined = ever_joined || joined.value_or(0) > 0;
        // retry_max applies only to startup. A later outage must not stop the agent.
        if (!joined && ++failures == plan.retry_max && !ever_joined && !ever_connected &&
            !options_.connected()) {
            log::error(kJoinComponent, "cannot join any server: retry_max reached", {{"attempts", failures}});
            return options_.give_up();
        }
        delay = std::max(plan.retry_interval_ns, kConnectionCheckNs);
    }
}

void AutoJoiner::run_consul() {
    JoinLog outcomes("consul");
    Backoff backoff(kConnectionCheckNs, kConsulRetryMaxNs);
    std::random_device random;
    for (int64_t delay = 0; pause(delay); delay = backoff.next(random())) {
        if (options_.connected()) {
            backoff.reset();
            continue;
        }
        const auto joined = contain("server discovery", [&] { return try_consul(); });
        if (!canceller_->cancelled()) outcomes.record(joined);
    }
}

Result<int> AutoJoiner::try_retry_join() {
    auto addresses = options_.plan.retry_addresses;
    std::vector<std::string> errors;
    for (const auto& query : options_.plan.queries) {
        const auto found = lookup_query(query, *canceller_);
        if (!found) {
            errors.push_back(found.error().message());
            continue;
        }
        for (const auto& address : *found)
            addresses.push_back(with_default_port(address, options_.plan.discovered_port));
    }
    auto joined = join_some(std::move(addresses));
    if (errors.empty()) return joined;
    if (joined.value_or(0) > 0) {
        log::warn(kJoinComponent, "a retry_join entry failed", {{"error", join(errors, "; ")}});
        return joined;
    }
    if (!joined) errors.push_back(joined.error().message());
    return Error(Code::Unavailable, join(errors, "; "));
}

// Servers search all datacenters, because a region may span several. A client needs only one server.
Result<int> AutoJoiner::try_consul() {
    DROVER_TRY(const auto datacenters, consul_datacenters(*options_.consul, canceller_));
    int total = 0;
    Status nearest_failure;
    for (const auto& datacenter : datacenters) {
        auto found =
            lookup_consul(*options_.consul, datacenter, options_.server ? "serf" : "rpc", canceller_);
        const auto joined = found ? join_some(std::move(*found)) : Result<int>(found.error());
        if (!joined && nearest_failure) nearest_failure = joined.error();
        total += joined.value_or(0);
        if (canceller_->cancelled() || (total > 0 && !options_.server)) break;
    }
    if (total == 0 && !nearest_failure) return nearest_failure.error();
    return total;
}

// Joins a random sample of a long list, so that repeated attempts reach every address.
Result<int> AutoJoiner::join_some(std::vector<std::string> addresses) {
    if (addresses.empty() || canceller_->cancelled()) return 0;
    if (addresses.size() > kAddressesPerJoinMax) {
        std::shuffle(addresses.begin(), addresses.end(), std::minstd_rand(std::random_device()()));
        addresses.resize(kAddressesPerJoinMax);
    }
    return options_.join(addresses, *canceller_);
}

}  // namespace drover::daemon
