// SPDX-License-Identifier: Apache-2.0
#include "daemon/expiry_monitor.h"

#include "base/clock.h"
#include "base/log.h"

namespace drover::daemon {
namespace {

constexpr std::chrono::seconds kExpiryCheckInterval(10);
constexpr int64_t kExpiryWarningIntervalNs = kHour;

}  // namespace

ExpiryMonitor::ExpiryMonitor(std::shared_ptr<const tls::Identity> identity) : identity_(std::move(identity)) {
    check();
    thread_ = std::thread([this] {
        std::unique_lock lock(mutex_);
        while (!wake_.wait_for(lock, kExpiryCheckInterval, [this] { return stopping_; })) check();
    });
}

ExpiryMonitor::~ExpiryMonitor() {
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
    }
    wake_.notify_all();
    thread_.join();
}

void ExpiryMonitor::check() {
    if (auto pems = identity_->pems(); pems != pems_) {
        pems_ = std::move(pems);
        watched_.clear();
        for (auto& expiry : tls::expiries(*pems_)) watched_.push_back({std::move(expiry)});
    }
    const int64_t now = unix_now();
    for (auto& [expiry, quiet_until] : watched_) {
        if (!expiry.needs_warning(now) || now < quiet_until) continue;
        const bool expired = expiry.expired(now);
        quiet_until = now + kExpiryWarningIntervalNs;
        if (!expired) quiet_until = std::min(quiet_until, expiry.expires);
        log::write(
            expired ? log::Level::Error : log::Level::Warn, "agent.tls",
            fmt::format("the {} {}", expiry.is_ca ? "CA" : "certificate",
                        expired ? "has expired" : "expires soon"),
            {{"name", expiry.name}, {"expires", format_rfc3339(expiry.expires)}, {"fix", expiry.fix()}});
    }
}

std::map<std::string, double> ExpiryMonitor::gauges() {
    const std::lock_guard lock(mutex_);
    check();
    std::map<std::string, double> values;
    for (const auto& watched : watched_) {
        const auto& expiry = watched.expiry;
        const std::string prefix = expiry.is_ca ? "agent.tls.ca." : "agent.tls.cert.";
        values[prefix + "expiration_seconds"] = static_cast<double>((expiry.expires - unix_now()) / kSecond);
        values[prefix + "warning_seconds"] = static_cast<double>(expiry.warning_ns / kSecond);
    }
    return values;
}

}  // namespace drover::daemon
