// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/ca_manager.h"

#include "base/log.h"
#include "server-lite/ca/stored_ca.h"
#include "tls/cluster_ca.h"

namespace drover::server {
namespace {

constexpr int64_t kCaCheckIntervalNs = kHour, kCaRetryNs = 10 * kSecond;
// Expired tokens are kept this long, so that their users are told why they are refused.
constexpr int64_t kExpiredJoinTokenKeptNs = 24 * kHour;

}  // namespace

void CaManager::begin(const State& state) {
    if (!state.cluster_ca.empty()) reconcile_after(0);
}

void CaManager::changed(const Effects& effects) {
    if (effects.root_keys) begin(*effects.state);
}

void CaManager::import_ca(std::shared_ptr<const cluster::ImportCARequest> request,
                          const raft::Consensus::Done& done) {
    const auto build = [this, request](const std::string& root_key_id) -> Result<cmd::StoredCA> {
        DROVER_TRY(const auto authority,
                   tls::Authority::read(request->certificate(), request->private_key()));
        const int64_t ttl_ns = request->certificate_ttl();
        DROVER_TRY(auto ca, first_ca(authority, ttl_ns != 0 ? ttl_ns : tls::kDefaultCertificateTtlNs,
                                     replica_.runtime.unix_now()));
        DROVER_CHECK(encrypt_ca(ca, authority, keyring_, root_key_id));
        return ca;
    };
    store(request->write().request_id(), build, done);
}

void CaManager::rotate(const RowPtr<ClusterCa>& ca, const cluster::RotateCARequest& request,
                       const raft::Consensus::Done& done) {
    const int64_t ttl_ns =
        request.certificate_ttl() != 0 ? request.certificate_ttl() : ca->authorities(0).certificate_ttl();
    const auto build = [this, ca, ttl_ns](const std::string& root_key_id) -> Result<cmd::StoredCA> {
        DROVER_TRY(const auto next, tls::create_cluster_ca());
        DROVER_TRY(auto rotated, rotated_ca(*ca, keyring_, next, ttl_ns, replica_.runtime.unix_now()));
        DROVER_CHECK(encrypt_ca(rotated, next, keyring_, root_key_id));
        return rotated;
    };
    store(request.write().request_id(), build, [done](Result<uint64_t> index) {
        if (index) log::info("server.ca", "rotated the cluster CA");
        done(std::move(index));
    });
}

void CaManager::store(std::string request_id, Build build, const raft::Consensus::Done& done) {
    keys_.active([this, self = term_.shared_from_this(), request_id = std::move(request_id),
                  build = std::move(build), done](const Result<std::string>& root_key_id) {
        if (!root_key_id) return done(root_key_id.error());
        auto ca = build(*root_key_id);
        if (!ca) return done(std::move(ca).error());
        cmd::Command command;
        command.set_request_id(request_id);
        *command.mutable_enrollment_change()->mutable_set_ca() = std::move(*ca);
        term_.propose(std::move(command), [this, done](Result<uint64_t> index) {
            if (index) reconcile_after(0);
            if (!index && index.error().code() == Code::Aborted)
                return done(Error(Code::Unavailable, index.error().message()));
            done(std::move(index));
        });
    });
}

void CaManager::reconcile_after(int64_t delay_ns) {
    const std::lock_guard lock(mutex_);
    if (timer_ != 0) term_.cancel(timer_);
    timer_ = term_.after(delay_ns, [this] { reconcile(); });
}

void CaManager::reconcile() {
    const bool settled = term_.clock_is_settled();
    // Do this before reading the state, since it can cancel a pending run.
    reconcile_after(settled ? kCaCheckIntervalNs : kCaRetryNs);
    const auto state = replica_.store.snapshot();
    const int64_t now = replica_.runtime.unix_now();
    state->join_tokens.each([&](std::string_view, const RowPtr<JoinTokens>& token) {
        if (!settled || now - token->expiration_time() < kExpiredJoinTokenKeptNs) return;
        cmd::Command command;
        command.mutable_enrollment_change()->set_remove_token(token->id());
        term_.propose_quietly(std::move(command), "delete an expired join token");
    });

    const auto ca = state->cluster_ca.get("");
    const auto root_key = state->active_root_key();
    if (!ca || !root_key) return;
    const auto retry = [this](const Result<uint64_t>& index) {
        if (index || index.error().code() == Code::Cancelled) return;
        // Unavailable means that a concurrent update won.
        log::write(index.error().code() == Code::Unavailable ? log::Level::Debug : log::Level::Warn,
                   "server.ca", "cannot update the cluster CA", {{"error", index.error().message()}});
        reconcile_after(kCaRetryNs);
    };
    // No certificate may outlive its CA.
    if (settled &&
        ca->authorities(0).expiration_time() - now < tls::kCertificateTtlMaxNs + kCaCheckIntervalNs)
        return rotate(ca, {}, retry);
    if (ca->root_key_id() == root_key->key_id()) return;
    const auto reencrypt = [this, ca](const std::string& root_key_id) -> Result<cmd::StoredCA> {
        DROVER_TRY(const auto active, decrypt_ca(*ca, keyring_));
        auto changed = *ca;
        DROVER_CHECK(encrypt_ca(changed, active, keyring_, root_key_id));
        return changed;
    };
    store("", reencrypt, retry);
}

}  // namespace drover::server
