// SPDX-License-Identifier: Apache-2.0
#include "base/thread_pool.h"

#include <system_error>
#include <utility>

namespace drover {

// Hands a job to one idle thread. It has its own mutex, so that a waking thread does not delay post().
class ThreadPool::Mailbox {
 public:
    void put(Job job) {
        {
            const std::lock_guard lock(mutex_);
            job_ = std::move(job);
        }
        filled_.notify_one();
    }

    // Waits for a job, and returns nullopt if none arrives in time. A timeout of 0 waits indefinitely.
    std::optional<Job> take(int64_t timeout_ns) {
        std::unique_lock lock(mutex_);
        const auto filled = [this] { return job_.has_value(); };
        if (timeout_ns == 0)
            filled_.wait(lock, filled);
        else
            filled_.wait_for(lock, std::chrono::nanoseconds(timeout_ns), filled);
        return std::exchange(job_, std::nullopt);
    }

 private:
    std::mutex mutex_;
    std::condition_variable filled_;
    std::optional<Job> job_;
};

bool ThreadPool::post(Job job) {
    std::unique_lock lock(mutex_);
    if (stopping_) return false;
    if (options_.queue_max && unfinished_ >= options_.threads_max + *options_.queue_max) return false;
    if (!idle_.empty()) {
        const auto mailbox = std::move(idle_.back());
        idle_.pop_back();
        ++unfinished_;
        lock.unlock();
        mailbox->put(std::move(job));
        return true;
    }
    if (threads_.size() < options_.threads_max) {
        const auto thread = threads_.emplace(threads_.end());
        try {
            *thread = std::thread([this, thread] { work(thread); });
        } catch (const std::system_error&) {
            threads_.erase(thread);
            if (threads_.empty() && options_.queue_max) return false;
            if (threads_.empty()) throw;
        }
    }
    queue_.push_back(std::move(job));
    ++unfinished_;
    return true;
}

void ThreadPool::stop(Queued queued) {
    std::deque<Job> dropped;  // destroyed after the lock is released
    std::unique_lock lock(mutex_);
    stopping_ = true;
    if (queued == Queued::Drop) dropped.swap(queue_);
    for (const auto& mailbox : std::exchange(idle_, {})) mailbox->put(nullptr);
    exited_.wait(lock, [this] { return threads_.empty(); });
    // Wait for thread-local destructors too. OpenSSL's must not run during the process's exit handlers.
    if (last_exited_.joinable()) last_exited_.join();
}

size_t ThreadPool::threads() const {
    const std::lock_guard lock(mutex_);
    return threads_.size();
}

// Waits for the next job, and returns it with `lock` released. Returns null if the pool is stopping or the
// thread has been idle too long.
ThreadPool::Job ThreadPool::next_job(std::unique_lock<std::mutex>& lock,
                                     const std::shared_ptr<Mailbox>& mailbox) {
    if (!queue_.empty()) {
        Job job = std::move(queue_.front());
        queue_.pop_front();
        lock.unlock();
        return job;
    }
    idle_.push_back(mailbox);
    lock.unlock();
    if (auto job = mailbox->take(options_.idle_ns)) return std::move(*job);
    lock.lock();
    // If the mailbox is no longer in idle_, post() or stop() picked this thread just as its wait timed out.
    const bool chosen = std::erase(idle_, mailbox) == 0;
    lock.unlock();
    return chosen ? *mailbox->take(0) : nullptr;
}

void ThreadPool::work(std::list<std::thread>::iterator self) {
    const auto mailbox = std::make_shared<Mailbox>();
    std::unique_lock lock(mutex_);
    while (!stopping_ || !queue_.empty()) {
        if (Job job = next_job(lock, mailbox)) {
            job();
            // Destroy the job before locking, because the destructors of its captures may call post().
            job = nullptr;
            lock.lock();
            --unfinished_;
            continue;
        }
        lock.lock();
        if (threads_.size() == 1 && queue_.empty() && !stopping_ && options_.on_idle) {
            lock.unlock();
            options_.on_idle();
            lock.lock();
        }
        if (queue_.empty()) break;
    }
    std::thread previous = std::exchange(last_exited_, std::move(*self));
    threads_.erase(self);
    exited_.notify_all();
    lock.unlock();
    if (previous.joinable()) previous.join();
}

}  // namespace drover
