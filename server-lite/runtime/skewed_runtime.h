// SPDX-License-Identifier: Apache-2.0
// A Runtime whose wall clock can be set apart from that of another, for simulations.
#pragma once
#include "server-lite/runtime/runtime.h"

namespace drover::server {

class SkewedRuntime final : public Runtime {
 public:
    explicit SkewedRuntime(Runtime& base) : base_(base) {}
    void set_offset(int64_t offset_ns) { offset_ns_ = offset_ns; }

    int64_t unix_now() override { return base_.unix_now() + offset_ns_; }
    int64_t mono_now() override { return base_.mono_now(); }
    int64_t running_now() override { return base_.running_now(); }
    uint64_t random() override { return base_.random(); }
    std::string new_uuid() override { return base_.new_uuid(); }
    std::unique_ptr<TimerQueue> timers() override { return base_.timers(); }
    std::unique_ptr<WorkPool> pool(unsigned threads) override { return base_.pool(threads); }
    unsigned cores() override { return base_.cores(); }
    std::unique_ptr<WorkPool> waiting_pool(unsigned threads) override { return base_.waiting_pool(threads); }
    void wait(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
              const std::function<bool()>& ready, int64_t limit) override {
        base_.wait(changed, lock, ready, limit);
    }

 private:
    Runtime& base_;
    int64_t offset_ns_ = 0;
};

}  // namespace drover::server
