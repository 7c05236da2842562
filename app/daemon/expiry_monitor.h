// SPDX-License-Identifier: Apache-2.0
// Reports the expiry of the certificates that an agent has loaded, in its log and as metrics. Thread-safe.
#pragma once
#include <condition_variable>
#include <map>
#include <mutex>
#include <thread>

#include "tls/expiry.h"

namespace drover::daemon {

class ExpiryMonitor {
 public:
    // Checks before it returns, and then periodically.
    explicit ExpiryMonitor(std::shared_ptr<const tls::Identity> identity);
    ~ExpiryMonitor();

    std::map<std::string, double> gauges();

 private:
    struct Watched {
        tls::Expiry expiry;
        int64_t quiet_until = 0;  // unix ns
    };
    void check();  // requires mutex_

    const std::shared_ptr<const tls::Identity> identity_;
    std::mutex mutex_;
    std::shared_ptr<const tls::Identity::Pems> pems_;  // the source of watched_
    std::vector<Watched> watched_;
    bool stopping_ = false;
    std::condition_variable wake_;
    std::thread thread_;
};

}  // namespace drover::daemon
