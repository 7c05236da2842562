// SPDX-License-Identifier: Apache-2.0
#include <time.h>

#include <boost/unordered/unordered_flat_map.hpp>
#include <condition_variable>
#include <map>
#include <mutex>
#include <thread>

#include "base/clock.h"
#include "base/thread_pool.h"
#include "base/uuid.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {
namespace {

class TimerThread final : public TimerQueue {
 public:
    TimerThread() : thread_([this] { run(); }) {}
    ~TimerThread() override { stop_thread(); }

    uint64_t schedule(int64_t at, std::function<void()> fire) override {
        std::lock_guard lock(mutex_);
        const auto id = next_id_++;
        timers_.emplace(std::pair(at, id), std::move(fire));
        at_.emplace(id, at);
        if (timers_.begin()->first.second == id) wake_.notify_one();
        return id;
    }

    void cancel(uint64_t id) override {
        std::lock_guard lock(mutex_);
        auto found = at_.find(id);
        if (found == at_.end()) return;
        timers_.erase({found->second, id});
        at_.erase(found);
    }

    void stop() override { stop_thread(); }

 private:
    void run() {
        std::unique_lock lock(mutex_);
        while (!stopping_) {
            if (timers_.empty()) {
                wake_.wait(lock);
                continue;
            }
            auto first = timers_.begin();
            const int64_t left = first->first.first - mono_now();
            if (left > 0) {
                wake_.wait_for(lock, std::chrono::nanoseconds(left));
                continue;
            }
            auto fire = std::move(first->second);
            at_.erase(first->first.second);
            timers_.erase(first);
            lock.unlock();
            fire();
            fire = nullptr;
            lock.lock();
        }
    }

    void stop_thread() {
        decltype(timers_) dropped;
        {
            std::lock_guard lock(mutex_);
            stopping_ = true;
            dropped.swap(timers_);
            at_.clear();
        }
        wake_.notify_all();
        if (thread_.joinable()) thread_.join();
    }

    std::mutex mutex_;
    std::condition_variable wake_;
    std::map<std::pair<int64_t, uint64_t>, std::function<void()>> timers_;
    boost::unordered_flat_map<uint64_t, int64_t> at_;
    uint64_t next_id_ = 1;
    bool stopping_ = false;
    std::thread thread_;
};

class SystemWorkPool final : public WorkPool {
 public:
    explicit SystemWorkPool(unsigned threads) : pool_({.threads_max = threads, .idle_ns = 0}) {
        // Start the first thread now, so that hitting the system's thread limit is detected at startup.
        pool_.post([] {});
    }

    bool post(std::function<void()> work) override { return pool_.post(std::move(work)); }
    void stop() override { pool_.stop(); }

 private:
    ThreadPool pool_;
};

class SystemRuntime final : public Runtime {
 public:
    int64_t unix_now() override { return drover::unix_now(); }
    int64_t mono_now() override { return drover::mono_now(); }
    int64_t running_now() override {
        timespec t{};
        ::clock_gettime(CLOCK_BOOTTIME, &t);
        return t.tv_sec * kSecond + t.tv_nsec;
    }
    uint64_t random() override { return std::hash<std::string>()(drover::new_uuid()); }
    std::string new_uuid() override { return drover::new_uuid(); }
    std::unique_ptr<TimerQueue> timers() override { return std::make_unique<TimerThread>(); }
    std::unique_ptr<WorkPool> pool(unsigned threads) override {
        return std::make_unique<SystemWorkPool>(threads);
    }
    unsigned cores() override { return std::max(1u, std::thread::hardware_concurrency()); }
};

}  // namespace

Runtime& system_runtime() {
    static SystemRuntime runtime;
    return runtime;
}

}  // namespace drover::server
