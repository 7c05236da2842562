// SPDX-License-Identifier: Apache-2.0
// Runs a pull's unpackers on background threads, one for each core, and starts them in the given order.
#pragma once
#include <algorithm>
#include <atomic>
#include <future>
#include <thread>
#include <vector>

#include "base/result.h"
#include "drivers/images/limits.h"

namespace drover::drivers::images {

class UnpackQueue {
 public:
    using Check = std::function<Status()>;  // fails once the task must stop
    using Task = std::packaged_task<Result<std::string>(const Check&)>;

    explicit UnpackQueue(std::vector<Task> tasks) : tasks_(std::move(tasks)) {
        // Two even on one core, because an unpacker may be waiting for its download.
        const size_t count = std::clamp(std::thread::hardware_concurrency(), 2U, kParallelUnpackersMax);
        while (threads_.size() < std::min(count, tasks_.size()))
            threads_.emplace_back([this](const std::stop_token& stop) { work(stop); });
    }
    ~UnpackQueue() {
        for (auto& thread : threads_) thread.request_stop();  // all at once, before any is joined
    }

 private:
    void work(const std::stop_token& stop) {
        const Check check = [&] {
            return stop.stop_requested() ? Error(Code::Cancelled, "cancelled") : Status();
        };
        for (size_t index = next_++; index < tasks_.size() && !stop.stop_requested(); index = next_++)
            tasks_[index](check);
    }

    std::vector<Task> tasks_;
    std::atomic<size_t> next_ = 0;
    std::vector<std::jthread> threads_;
};

}  // namespace drover::drivers::images
