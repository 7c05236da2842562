// SPDX-License-Identifier: Apache-2.0
// Makes Ctrl-C wait for a cleanup. Plugins and networks outlive the process that created them.
#pragma once
#include <atomic>
#include <csignal>
#include <map>

namespace drover::cli::doctor {

class DeferredSignals {
 public:
    DeferredSignals() {
        for (const int number : {SIGINT, SIGTERM, SIGHUP})
            previous_[number] = std::signal(number, [](int caught) { pending_ = caught; });
    }
    ~DeferredSignals() {
        for (const auto& [number, handler] : previous_) std::signal(number, handler);
        if (const int number = pending_.exchange(0)) std::raise(number);
    }

    static bool is_pending() { return pending_ != 0; }

 private:
    static inline std::atomic<int> pending_ = 0;
    std::map<int, void (*)(int)> previous_;
};

}  // namespace drover::cli::doctor
