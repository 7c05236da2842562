// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runtime/simulated_runtime.h"

#include <semaphore.h>

#include <algorithm>
#include <deque>
#include <thread>
#include <unordered_map>

#include <fmt/format.h>

#include "base/clock.h"
#include "base/result.h"

namespace drover::server {
namespace {

constexpr int64_t kSimulatedEpoch = 1'767'225'600 * kSecond;  // 2026-01-01T00:00:00Z

// A semaphore by which one thread hands control to another.
class Handoff {
 public:
    Handoff() { ::sem_init(&semaphore_, 0, 0); }
    Handoff(const Handoff&) = delete;
    Handoff& operator=(const Handoff&) = delete;
    ~Handoff() { ::sem_destroy(&semaphore_); }
    void give() { ::sem_post(&semaphore_); }
    void take() {
        while (::sem_wait(&semaphore_) != 0) continue;  // interrupted by a signal
    }

 private:
    sem_t semaphore_{};
};

}  // namespace

struct SimulatedRuntime::Waiter {
    const WorkPool* pool = nullptr;
    std::thread thread;
    Handoff resume_signal, back;
    std::function<bool()> ready;  // the condition that the thread waits for; null if it is not waiting
    bool ended = false;
};

class SimulatedRuntime::Timers final : public TimerQueue {
 public:
    explicit Timers(SimulatedRuntime& world) : world_(world) {}
    ~Timers() override { stop(); }

    uint64_t schedule(int64_t at, std::function<void()> fire) override {
        const uint64_t id = ++ids_;
        if (stopped_) return id;
        pending_[id] = world_.at(at, [this, id, fire = std::move(fire)] {
            pending_.erase(id);
            fire();
        });
        return id;
    }
    void cancel(uint64_t id) override {
        if (const auto found = pending_.extract(id)) world_.events_.extract(found.mapped());
    }
    void stop() override {
        stopped_ = true;
        while (!pending_.empty()) cancel(pending_.begin()->first);
    }

 private:
    SimulatedRuntime& world_;
    uint64_t ids_ = 0;
    bool stopped_ = false;
    std::unordered_map<uint64_t, When> pending_;
};

class SimulatedRuntime::Pool final : public WorkPool {
 public:
    explicit Pool(SimulatedRuntime& world) : turns_(world) {}
    ~Pool() override { stop(); }

    bool post(std::function<void()> work) override {
        if (stopped_) return false;
        queue_.push_back(std::move(work));
        turns_.schedule(0, [this] { run_next(); });
        return true;
    }
    void stop() override {
        stopped_ = true;
        turns_.stop();
        while (!queue_.empty()) run_next();
    }

 private:
    void run_next() {
        const auto work = std::move(queue_.front());
        queue_.pop_front();
        work();
    }

    Timers turns_;
    bool stopped_ = false;
    std::deque<std::function<void()>> queue_;
};

class SimulatedRuntime::WaitingPool final : public WorkPool {
 public:
    explicit WaitingPool(SimulatedRuntime& world) : world_(world) {}
    ~WaitingPool() override { stop(); }

    bool post(std::function<void()> work) override {
        if (stopped_) return false;
        auto& waiter = world_.waiters_.emplace_back();
        waiter.pool = this;
        waiter.ready = [] { return true; };
        waiter.thread = std::thread([&waiter, work = std::move(work)]() mutable {
            waiter.resume_signal.take();
            std::exchange(work, nullptr)();
            waiter.ended = true;
            waiter.back.give();
        });
        return true;
    }
    // The caller must already have signalled the pool's work to finish.
    void stop() override {
        stopped_ = true;
        world_.resume_waiters();
        DROVER_ASSERT(
            std::ranges::none_of(world_.waiters_, [this](const Waiter& one) { return one.pool == this; }));
    }

 private:
    SimulatedRuntime& world_;
    bool stopped_ = false;
};

SimulatedRuntime::SimulatedRuntime(uint64_t seed) : now_(kSecond), random_(seed) {}
SimulatedRuntime::~SimulatedRuntime() = default;

int64_t SimulatedRuntime::unix_now() {
    return kSimulatedEpoch + now_;
}

std::string SimulatedRuntime::new_uuid() {
    const uint64_t high = random(), low = random();
    return fmt::format("{:08x}-{:04x}-{:04x}-{:04x}-{:012x}", high >> 32, high >> 16 & 0xffff, high & 0xffff,
                       low >> 48, low & 0xffff'ffff'ffff);
}

std::unique_ptr<TimerQueue> SimulatedRuntime::timers() {
    return std::make_unique<Timers>(*this);
}

std::unique_ptr<WorkPool> SimulatedRuntime::pool(unsigned /*threads*/) {
    return std::make_unique<Pool>(*this);
}

std::unique_ptr<WorkPool> SimulatedRuntime::waiting_pool(unsigned /*threads*/) {
    return std::make_unique<WaitingPool>(*this);
}

SimulatedRuntime::When SimulatedRuntime::at(int64_t time, std::function<void()> event) {
    return events_.emplace(When{std::max(time, now_), ++turns_}, std::move(event)).first->first;
}

void SimulatedRuntime::after(int64_t delay, std::function<void()> event) {
    at(now_ + delay, std::move(event));
}

// Threads blocked in wait() resume only after all events of the same instant have run, so that they see work
// in batches, as on a real machine.
void SimulatedRuntime::run_for(int64_t time) {
    const int64_t end = now_ + time;
    for (resume_waiters(); !events_.empty() && events_.begin()->first.first <= end; resume_waiters()) {
        now_ = events_.begin()->first.first;
        while (run_due_event()) continue;
    }
    now_ = end;
}

bool SimulatedRuntime::run_until(const std::function<bool()>& done, int64_t limit) {
    const int64_t end = now_ + limit;
    run_until_idle();
    while (!done()) {
        if (now_ >= end) return false;
        // Run the work that done() posted. Otherwise the next event would always be due now, and the clock
        // would never advance.
        run_until_idle();
        run_for((events_.empty() ? end : std::min(end, events_.begin()->first.first)) - now_);
    }
    return true;
}

void SimulatedRuntime::block_until(const std::function<bool()>& ready) {
    if (running_ != nullptr) return yield_until(ready);
    const int64_t deadline = now_ + kHour;
    while (!ready()) {
        if (run_due_event() || resume_waiter()) continue;
        DROVER_ASSERT(!events_.empty() && now_ < deadline);
        now_ = events_.begin()->first.first;
    }
}

bool SimulatedRuntime::run_due_event() {
    if (events_.empty() || events_.begin()->first.first > now_) return false;
    events_.extract(events_.begin()).mapped()();
    return true;
}

bool SimulatedRuntime::resume_waiter() {
    const auto next =
        std::ranges::find_if(waiters_, [](const Waiter& one) { return one.ready && one.ready(); });
    if (next == waiters_.end()) return false;
    next->ready = nullptr;
    auto* before = std::exchange(running_, &*next);
    next->resume_signal.give();
    next->back.take();
    running_ = before;
    if (next->ended) {
        next->thread.join();
        waiters_.erase(next);
    }
    return true;
}

void SimulatedRuntime::resume_waiters() {
    while (resume_waiter()) continue;
}

void SimulatedRuntime::yield_until(std::function<bool()> ready) {
    auto& self = *running_;
    self.ready = std::move(ready);
    self.back.give();
    self.resume_signal.take();
}

void SimulatedRuntime::wait(std::condition_variable& /*changed*/, std::unique_lock<std::mutex>& lock,
                            const std::function<bool()>& ready, int64_t limit) {
    if (ready()) return;
    DROVER_ASSERT(running_ != nullptr);
    const int64_t end = limit == kNoLimit ? kNoLimit : now_ + limit;
    if (limit != kNoLimit) at(end, [] {});
    lock.unlock();
    yield_until([&] { return now_ >= end || ready(); });  // needs no lock: all other threads are suspended
    lock.lock();
}

}  // namespace drover::server
