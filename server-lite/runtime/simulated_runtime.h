// SPDX-License-Identifier: Apache-2.0
// A deterministic Runtime: time jumps from event to event, and randomness comes from a seed. Only one task
// runs at a time. Work that calls Runtime::wait() gets a thread to hold its stack, and runs only while all
// others are suspended.
#pragma once
#include <list>
#include <map>
#include <random>

#include "server-lite/runtime/runtime.h"

namespace drover::server {

class SimulatedRuntime final : public Runtime {
 public:
    explicit SimulatedRuntime(uint64_t seed);
    ~SimulatedRuntime() override;  // the caller must first destroy this runtime's pools and timers

    void after(int64_t delay, std::function<void()> event);
    void run_for(int64_t time);
    // Runs all work that is due, without advancing the clock.
    void run_until_idle() { run_for(0); }
    // Runs the simulation until `done` returns true, checking it whenever no work is due. Returns false if
    // `limit` ns of simulated time pass first. `done` may itself run the simulation.
    bool run_until(const std::function<bool()>& done, int64_t limit);
    // Blocks until `ready` holds, and then returns even if more work is due. Called from a waiting_pool()
    // thread, it yields to other work. Called from outside the simulation, it runs the simulation, and aborts
    // after a simulated hour. Do not call it from a timer or an ordinary pool.
    void block_until(const std::function<bool()>& ready);

    int64_t unix_now() override;
    int64_t mono_now() override { return now_; }
    int64_t running_now() override { return now_; }
    uint64_t random() override { return random_(); }
    std::string new_uuid() override;
    std::unique_ptr<TimerQueue> timers() override;
    std::unique_ptr<WorkPool> pool(unsigned threads) override;
    unsigned cores() override { return 2; }  // two workers, so that plans can conflict
    std::unique_ptr<WorkPool> waiting_pool(unsigned threads) override;
    void wait(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
              const std::function<bool()>& ready, int64_t limit) override;

 private:
    class Timers;
    class Pool;
    class WaitingPool;
    struct Waiter;
    using When = std::pair<int64_t, uint64_t>;  // time, then insertion order

    When at(int64_t time, std::function<void()> event);
    bool run_due_event();
    bool resume_waiter();
    void resume_waiters();
    void yield_until(std::function<bool()> ready);

    int64_t now_;
    uint64_t turns_ = 0;
    std::mt19937_64 random_;
    std::map<When, std::function<void()>> events_;
    std::list<Waiter> waiters_;
    Waiter* running_ = nullptr;
};

}  // namespace drover::server
