// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/etcd/lease.h"

namespace drover::server::etcd {
namespace {

// After which others take over from a leader that was killed; callers wait longer (rpc/door.cpp).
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
    const int64_t asked = runtime_.running_now();
    DROVER_TRY(const auto granted, client_.call(request));
    until_ = 0;  // a renewal of the last one may be under way
    id_ = granted.id();
    until_ = asked + granted.ttl() * kSecond;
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
    const int64_t asked = runtime_.running_now();
    const auto renewed = client_.call(request);
    if (!renewed) return;
    contact_ = runtime_.mono_now();
    if (request.id() == id_) until_ = renewed->ttl() > 0 ? asked + renewed->ttl() * kSecond : 0;
}

void Lease::give_back() {
    if (!held()) return;
    until_ = 0;
    (void)end(id_);  // else it ends by itself
}

Status Lease::end(int64_t other) {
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
