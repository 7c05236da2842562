// SPDX-License-Identifier: Apache-2.0
// Maintains the cluster CA on the leader: keeps its key encrypted by the active root key, rotates it before
// it expires, and deletes expired join tokens.
#pragma once
#include <mutex>

#include "server-lite/leader/key_rotator.h"

namespace drover::server {

class CaManager final : public Duty {
 public:
    CaManager(Term& term, Keyring& keyring, KeyRotator& keys) : Duty(term), keyring_(keyring), keys_(keys) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override;

    // Both run on the worker pool.
    void import_ca(std::shared_ptr<const cluster::ImportCARequest> request,
                   const raft::Consensus::Done& done);
    void rotate(const RowPtr<ClusterCa>& ca, const cluster::RotateCARequest& request,
                const raft::Consensus::Done& done);

 private:
    using Build = std::function<Result<cmd::StoredCA>(const std::string& root_key_id)>;
    // Proposes the CA that `build` encrypts with the active root key.
    void store(std::string request_id, Build build, const raft::Consensus::Done& done);
    void reconcile_after(int64_t delay_ns);
    void reconcile();

    Keyring& keyring_;
    KeyRotator& keys_;
    std::mutex mutex_;  // guards timer_
    uint64_t timer_ = 0;
};

}  // namespace drover::server
