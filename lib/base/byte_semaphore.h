// SPDX-License-Identifier: Apache-2.0
// An asynchronous semaphore that counts bytes, and grants permits in the order of request. Thread-safe.
#pragma once
#include <algorithm>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace drover {

class ByteSemaphore {
    struct Shared;

 public:
    // Holds bytes, or a place in the queue, until it is released or destroyed. It may outlive the semaphore,
    // and belongs to one thread at a time.
    class Permit {
     public:
        Permit() = default;
        Permit(const Permit&) = delete;
        Permit& operator=(const Permit&) = delete;
        ~Permit() { release(); }

        explicit operator bool() const { return shared_ != nullptr; }
        void release() {
            if (const auto shared = std::exchange(shared_, nullptr)) shared->release(*this);
        }

     private:
        friend class ByteSemaphore;
        std::shared_ptr<Shared> shared_;
        // The semaphore's mutex guards the rest.
        uint64_t bytes_ = 0;
        std::function<void()> on_grant_;  // set while the permit is in the queue
        std::list<Permit*>::iterator place_;
    };

    enum class Outcome : uint8_t { Granted, Waiting, Refused };

    // One permit counts for at most half of `capacity`, so that it is granted whatever its size, and cannot
    // keep out all others. `waiting_max` limits the bytes in the queue.
    explicit ByteSemaphore(uint64_t capacity, uint64_t waiting_max = UINT64_MAX)
        : shared_(std::make_shared<Shared>(capacity, waiting_max)) {}

    // Grants the empty `permit`, or queues it if there is an `on_grant`. That function runs later, on the
    // thread that releases another permit, and must only hand the work to an executor.
    Outcome acquire(Permit& permit, uint64_t bytes, std::function<void()> on_grant = nullptr) {
        Shared& shared = *shared_;
        const std::lock_guard lock(shared.mutex);
        const bool free = shared.queue.empty() && shared.fits(bytes);
        const bool queue_is_full = !shared.queue.empty() && shared.waiting + bytes > shared.waiting_max;
        if (!free && (!on_grant || queue_is_full)) return Outcome::Refused;
        permit.shared_ = shared_;
        permit.bytes_ = bytes;
        if (free) {
            shared.held += shared.charge(bytes);
            return Outcome::Granted;
        }
        shared.waiting += bytes;
        permit.on_grant_ = std::move(on_grant);
        permit.place_ = shared.queue.insert(shared.queue.end(), &permit);
        return Outcome::Waiting;
    }

    // Grants all waiting and later permits, so that their owners can finish a shutdown.
    void open() {
        std::unique_lock lock(shared_->mutex);
        shared_->is_open = true;
        shared_->grant(lock);
    }

 private:
    struct Shared {
        Shared(uint64_t capacity_bytes, uint64_t waiting_bytes)
            : capacity(capacity_bytes), waiting_max(waiting_bytes) {}

        uint64_t charge(uint64_t bytes) const { return std::min(bytes, capacity / 2); }
        bool fits(uint64_t bytes) const { return is_open || held + charge(bytes) <= capacity; }

        void release(Permit& permit) {
            std::function<void()> abandoned;  // may own the permit, so it is destroyed last
            std::unique_lock lock(mutex);
            abandoned.swap(permit.on_grant_);
            if (abandoned) {
                waiting -= permit.bytes_;
                queue.erase(permit.place_);
            } else {
                held -= charge(permit.bytes_);
            }
            grant(lock);
        }

        // Grants what fits, and unlocks.
        void grant(std::unique_lock<std::mutex>& lock) {
            std::vector<std::function<void()>> granted;
            for (; !queue.empty() && fits(queue.front()->bytes_); queue.pop_front()) {
                Permit& next = *queue.front();
                waiting -= next.bytes_;
                held += charge(next.bytes_);
                granted.emplace_back().swap(next.on_grant_);
            }
            lock.unlock();
            for (const auto& notify : granted) notify();
        }

        const uint64_t capacity, waiting_max;
        std::mutex mutex;
        uint64_t held = 0, waiting = 0;
        bool is_open = false;
        std::list<Permit*> queue;
    };

    const std::shared_ptr<Shared> shared_;
};

}  // namespace drover
