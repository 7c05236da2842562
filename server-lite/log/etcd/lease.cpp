// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/etcd/lease.h"

namespace drover::server::etcd {
namespace {

// The lease's TTL, which is also the failover time after a leader crashes. It is shorter than the time that
// an RPC waits for a leader (rpc/rpc_router.cpp).
constexpr int64_t kLeaseSeconds = 3;
constexpr int64_t kRenewNs = 600 * kMillisecond;

}  // namespace

Lease::Lease(Client& client, Runtime& runtime)
    : client_(client), runtime_(runtime), timers_(runtime.timers()), thread_(runtime.pool(1)) {
    renew_later();
}

Lease::~Lease() {
    stop();
}

Status Lease::grant() {
    rpc::LeaseGrantRequest request;
    request.set_ttl(kLeaseSeconds);
    const int64_t sent_at = runtime_.running_now();
    DROVER_TRY(const auto granted, client_.call(request));
    // Invalidate the previous lease before changing the ID, because the renewal thread may still be using it.
    until_ = 0;
    id_ = granted.id();
    until_ = sent_at + granted.ttl() * kSecond;
    contact_ = runtime_.mono_now();
    return {};
}

void Lease::renew_later() {
    timers_->schedule(runtime_.mono_now() + kRenewNs, [this] {
        thread_->post([this] {
            renew();
            renew_later();
        });
    });
}

void Lease::renew() {
    rpc::LeaseKeepAliveRequest request;
    request.set_id(id_);
    if (!held()) return;
    const int64_t sent_at = runtime_.running_now();
    const auto renewed = client_.call(request);
    if (!renewed) return;
    contact_ = runtime_.mono_now();
    if (request.id() == id_) until_ = renewed->ttl() > 0 ? sent_at + renewed->ttl() * kSecond : 0;
}

void Lease::release() {
    if (!held()) return;
    until_ = 0;
    (void)revoke(id_);  // on failure, the lease just expires
}

Status Lease::revoke(int64_t other) {
    rpc::LeaseRevokeRequest request;
    request.set_id(other);
    const auto ended = client_.call(request);
    return ended || ended.error().code() == Code::NotFound ? Status() : ended.error();
}

void Lease::stop() {
    timers_->stop();
    thread_->stop();
}

}  // namespace drover::server::etcd
