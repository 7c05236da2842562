// SPDX-License-Identifier: Apache-2.0
// Lease: what etcd holds for this server as long as it is heard of: its name among the servers and, if it
// leads, its leadership. EtcdLog has one after the other.
#pragma once
#include <atomic>
#include <memory>

#include "server-lite/log/etcd/client.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server::etcd {

class Lease {
 public:
    Lease(Client& client, Runtime& runtime);  // both outlive it
    ~Lease();

    // A new one, renewed from then on until it is lost.
    Status grant();
    int64_t id() const { return id_; }  // 0: there was none yet
    // Until then etcd keeps it for sure (Runtime::running_now). Past it others may have taken over.
    int64_t until() const { return until_; }
    bool held() const { return runtime_.running_now() < until_; }
    int64_t last_contact() const { return contact_; }  // when etcd answered last (mono_now)

    void drop() { until_ = 0; }  // it is lost
    void give_back();            // at once, with all that hangs on it
    Status end(int64_t other);   // the same with another one, if there is such a one
    void stop();                 // no renewal any more

 private:
    void renew_later();
    void renew();

    Client& client_;
    Runtime& runtime_;
    const std::unique_ptr<TimerQueue> timers_;
    const std::unique_ptr<WorkPool> thread_;  // one
    std::atomic<int64_t> id_{0}, until_{0}, contact_{0};
};

}  // namespace drover::server::etcd
