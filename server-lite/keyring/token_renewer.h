// SPDX-License-Identifier: Apache-2.0
// Renews a Vault token in the background, so that it is still valid at the server's next start.
#pragma once
#include "server-lite/keyring/transit.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {

class TransitTokenRenewer {
 public:
    TransitTokenRenewer(Runtime& runtime, VaultAccess vault);
    ~TransitTokenRenewer();

 private:
    void run();

    Runtime& runtime_;
    http::Canceller canceller_;
    VaultAccess vault_;
    std::mutex mutex_;
    std::condition_variable cancelled_;
    const std::unique_ptr<WorkPool> thread_;
};

}  // namespace drover::server
