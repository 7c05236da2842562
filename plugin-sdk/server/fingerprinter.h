// SPDX-License-Identifier: Apache-2.0
// Calls a plugin's fingerprint() on another thread, so that a stream can report that the call is overdue.
#pragma once
#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/thread_pool.h"
#include "drover/call.h"
#include "plugin-sdk/process/guard.h"
#include "plugin-sdk/process/unknown_outcome.h"

namespace drover::sdk {

inline constexpr int64_t kFingerprintTimeoutNs = 30 * kSecond;

// Belongs to one stream, which never has more than one call in progress.
template <class Value>
class Fingerprinter {
 public:
    // `refresh` must make the stream call next() soon. It may be called after the stream has ended.
    Fingerprinter(ThreadPool& pool, int64_t timeout_ns, std::function<Result<Value>()> fingerprint,
                  std::function<void()> refresh)
        : pool_(pool),
          timeout_ns_(timeout_ns),
          fingerprint_(std::move(fingerprint)),
          refresh_(std::move(refresh)) {}

    // Returns the next result, or nullopt if the call is overdue. Blocks for at most the timeout.
    std::optional<Result<Value>> next() {
        if (!pending_) start();
        const auto pending = pending_;
        std::unique_lock lock(pending->mutex);
        const std::chrono::nanoseconds timeout(pending->overdue ? 0 : timeout_ns_);
        if (pending->returned.wait_for(lock, timeout, [&] { return pending->result.has_value(); })) {
            pending_.reset();
            lock.unlock();
            if (pending->overdue) refresh_();  // the result may predate a change that was pushed meanwhile
            if (pending->gave_up) return std::nullopt;
            return std::move(pending->result);
        }
        pending->overdue = true;
        lock.unlock();
        pending->stop.request_stop();
        return std::nullopt;
    }

    std::string overdue_message() const {
        return "The plugin's fingerprint has not returned within " + format_duration(timeout_ns_);
    }

 private:
    struct Pending {
        std::stop_source stop;
        std::mutex mutex;
        std::condition_variable returned;
        std::optional<Result<Value>> result;
        bool overdue = false;
        bool gave_up = false;  // the result is an error that only reports the timeout
    };

    void start() {
        pending_ = std::make_shared<Pending>();
        const std::chrono::nanoseconds now = std::chrono::steady_clock::now().time_since_epoch();
        pool_.post([pending = pending_, deadline_ns = now.count() + timeout_ns_, fingerprint = fingerprint_,
                    refresh = refresh_] {
            const ScopedCall scope({pending->stop.get_token(), deadline_ns});
            auto result = guarded("Fingerprint", "", fingerprint);
            std::unique_lock lock(pending->mutex);
            pending->gave_up = !result && is_unanswered(result.error()) && !current_call().check();
            pending->result = std::move(result);
            pending->returned.notify_one();
            if (!pending->overdue) return;
            lock.unlock();
            refresh();
        });
    }

    ThreadPool& pool_;
    const int64_t timeout_ns_;
    const std::function<Result<Value>()> fingerprint_;
    const std::function<void()> refresh_;
    std::shared_ptr<Pending> pending_;
};

}  // namespace drover::sdk
