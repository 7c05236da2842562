// SPDX-License-Identifier: Apache-2.0
// SimulatedRuntime: time that jumps from event to event, and chance from a seed. One thing runs at a time, so
// whatever uses it needs no locks. Work that waits (Runtime::wait) has a thread to keep its stack on, which
// runs only while all others stand still.
#pragma once
#include <list>
#include <map>
#include <random>

#include "server-lite/runtime/runtime.h"

namespace drover::server {

class SimulatedRuntime final : public Runtime {
 public:
    explicit SimulatedRuntime(uint64_t seed);
    ~SimulatedRuntime() override;  // after its pools and timers

    void after(int64_t delay, std::function<void()> event);
    void run_for(int64_t time);

    int64_t unix_now() override;
    int64_t mono_now() override { return now_; }
    int64_t running_now() override { return now_; }
    uint64_t random() override { return random_(); }
    std::string new_uuid() override;
    std::unique_ptr<TimerQueue> timers() override;
    std::unique_ptr<WorkPool> pool(unsigned threads) override;
    unsigned cores() override { return 2; }  // two workers, so that plans cross
    std::unique_ptr<WorkPool> waiting_pool(unsigned threads) override;
    void wait(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
              const std::function<bool()>& ready, int64_t limit) override;

 private:
    class Timers;
    class Pool;
    class WaitingPool;
    struct Waiter;
    using When = std::pair<int64_t, uint64_t>;  // the time, then who came first

    When at(int64_t time, std::function<void()> event);
    void resume_waiters();

    int64_t now_;
    uint64_t turns_ = 0;
    std::mt19937_64 random_;
    std::map<When, std::function<void()>> events_;
    std::list<Waiter> waiters_;
    Waiter* running_ = nullptr;
};

}  // namespace drover::server
