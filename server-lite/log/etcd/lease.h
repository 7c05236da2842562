// SPDX-License-Identifier: Apache-2.0
// This server's etcd lease. The key that registers the server is attached to the lease, and so is the leader
// key while the server leads. When the lease is lost, EtcdLog requests a new one.
#pragma once
#include <atomic>
#include <memory>

#include "server-lite/log/etcd/client.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server::etcd {

class Lease {
 public:
    Lease(Client& client, Runtime& runtime);  // both must outlive the lease
    ~Lease();

    // Obtains a new lease, and renews it until it is lost.
    Status grant();
    int64_t id() const { return id_; }  // 0 before the first grant
    // The lease is valid at least until this time (Runtime::running_now). After it, another server may lead.
    int64_t until() const { return until_; }
    bool held() const { return runtime_.running_now() < until_; }
    int64_t last_contact() const { return contact_; }  // time of etcd's last response (mono_now)

    void drop() { until_ = 0; }    // marks the lease as lost
    void release();                // revokes this lease, which deletes its keys
    Status revoke(int64_t other);  // revokes the given lease, if it exists
    void stop();                   // stops renewal

 private:
    void renew_later();
    void renew();

    Client& client_;
    Runtime& runtime_;
    const std::unique_ptr<TimerQueue> timers_;
    const std::unique_ptr<WorkPool> thread_;
    std::atomic<int64_t> id_{0}, until_{0}, contact_{0};
};

}  // namespace drover::server::etcd
