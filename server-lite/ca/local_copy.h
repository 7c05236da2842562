// SPDX-License-Identifier: Apache-2.0
// Keeps a copy of the encrypted cluster CA in the data directory, for local_issuer.h.
#pragma once
#include <mutex>

#include "server-lite/replica/replica.h"

namespace drover::server {

class Keyring;

Result<cmd::StoredCA> read_local_ca(const std::string& data_dir);

class LocalCaCopy {
 public:
    LocalCaCopy(const Replica& replica, const Keyring& keyring) : replica_(replica), keyring_(keyring) {}
    // Rewrites the file on the worker pool if the CA has changed. Call it periodically; it does not block.
    void refresh();

 private:
    void write();

    const Replica& replica_;
    const Keyring& keyring_;
    std::mutex mutex_;  // guards the file and the members below
    RowPtr<ClusterCa> written_;
    bool failing_ = false;
};

}  // namespace drover::server
