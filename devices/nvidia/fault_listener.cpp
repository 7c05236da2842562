// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/fault_listener.h"

#include <utility>

namespace drover::devices {
namespace {

constexpr size_t kCollectedFaultsMax = 256;  // the driver queues further ones
constexpr unsigned kListenRoundMs = 500;

}  // namespace

FaultListener::FaultListener(NextFault next, std::function<void()> on_fault) : next_(std::move(next)) {
    if (on_fault) thread_ = std::thread([this, on_fault = std::move(on_fault)] { listen(on_fault); });
}

FaultListener::~FaultListener() {
    std::unique_lock lock(mutex_);
    stopping_ = true;
    lock.unlock();
    stop_requested_.notify_all();
    if (thread_.joinable()) thread_.join();
}

std::vector<GpuFault> FaultListener::take() {
    collect(0);
    const std::lock_guard lock(mutex_);
    return std::exchange(faults_, {});
}

// A round is never cut short, so neither a flood of events nor a wait that fails at once keeps the plugin
// busy.
void FaultListener::listen(const std::function<void()>& on_fault) {
    while (true) {
        const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(kListenRoundMs);
        if (collect(kListenRoundMs)) on_fault();
        std::unique_lock lock(mutex_);
        if (stop_requested_.wait_until(lock, end, [this] { return stopping_; })) return;
    }
}

// Waits for the first event only. Returns true if there are faults to take.
bool FaultListener::collect(unsigned timeout_ms) {
    std::unique_lock lock(mutex_);
    while (faults_.size() < kCollectedFaultsMax) {
        lock.unlock();
        auto fault = next_(std::exchange(timeout_ms, 0));
        lock.lock();
        if (!fault) break;
        faults_.push_back(std::move(*fault));
    }
    return !faults_.empty();
}

}  // namespace drover::devices
