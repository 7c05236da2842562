// SPDX-License-Identifier: Apache-2.0
#include "server-lite/keyring/token_renewer.h"

#include <algorithm>

#include "base/clock.h"
#include "base/log.h"

namespace drover::server {

TransitTokenRenewer::TransitTokenRenewer(Runtime& runtime, VaultAccess vault)
    : runtime_(runtime), vault_(std::move(vault)), thread_(runtime.waiting_pool(1)) {
    vault_.canceller = &canceller_;
    thread_->post([this] { run(); });
}

TransitTokenRenewer::~TransitTokenRenewer() {
    {
        const std::lock_guard lock(mutex_);
        canceller_.cancel();
    }
    cancelled_.notify_all();
    thread_->stop();
}

void TransitTokenRenewer::run() {
    int64_t interval_ns = kMinute;
    while (!canceller_.cancelled()) {
        const auto ttl_seconds = renew_vault_token(vault_);
        if (canceller_.cancelled()) return;
        if (!ttl_seconds) {
            log::error("server.keyring", "cannot renew the Vault token, which the next start needs",
                       {{"error", ttl_seconds.error().message()}});
            interval_ns = std::clamp<int64_t>(interval_ns, 10 * kSecond, kMinute);
        } else if (*ttl_seconds > 0) {
            interval_ns = std::clamp<int64_t>(*ttl_seconds / 3, 1, kHour / kSecond) * kSecond;
        } else {
            log::info("server.keyring", "the Vault token is not renewable");
            return;
        }
        std::unique_lock lock(mutex_);
        runtime_.wait(
            cancelled_, lock, [this] { return canceller_.cancelled(); }, interval_ns);
    }
}

}  // namespace drover::server
