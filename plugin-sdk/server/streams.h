// SPDX-License-Identifier: Apache-2.0
// The three kinds of long calls, none of which costs a thread: periodic samples (fingerprint, stats), events, and
// waiting for the end of a task. gRPC's callbacks only convert and hand on; they never block.
#pragma once
#include <grpcpp/server_context.h>
#include <grpcpp/support/server_callback.h>

#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/thread_pool.h"
#include "drover/driver.h"
#include "plugin-sdk/process/guard.h"
#include "plugin-sdk/server/sample_rounds.h"
#include "plugin-sdk/server/unary_call.h"
#include "plugin-sdk/wire/driver_wire.h"
#include "plugin-sdk/wire/text_wire.h"
#include "proto/plugin/driver.pb.h"

namespace drover::sdk {

namespace driverpb = hashicorp::nomad::plugins::drivers::proto;

// Makes a group of periodic streams take their next samples early. Thread-safe.
class Refresher {
 public:
    void add(const void* stream, std::function<void()> refresh);
    void remove(const void* stream);
    void refresh();

 private:
    std::mutex mutex_;
    std::map<const void*, std::function<void()>> streams_;
};

// Sample, write, pause, sample, ... until the host cancels or a sample says that the stream is over. There is always
// exactly one step in progress (a sample on the pool, a write, or a pause), and the end of a step is the only place
// that finishes the call; a cancel only hastens it.
//
//   sampling --message--> writing --ok--> pausing --round--> sampling
//       \---nothing-----------------------^
template <class Message>
class PeriodicStream final : public grpc::ServerWriteReactor<Message>, private SampleRounds::Member {
 public:
    struct Skip {};  // nothing new
    using Sample = std::variant<Message, Skip, grpc::Status>;

    // Returns a stream that ends at once with `error`.
    static PeriodicStream* failed(SampleRounds& rounds, const Error& error) {
        return new PeriodicStream(rounds, {}, [status = wire::to_status(error)] { return Sample(status); });
    }

    PeriodicStream(SampleRounds& rounds, std::chrono::nanoseconds period, std::function<Sample()> sample,
                   Refresher* refresher = nullptr)
        : rounds_(rounds), period_(period), sample_(std::move(sample)), refresher_(refresher) {
        if (refresher_) refresher_->add(this, [this] { refresh(); });
        rounds_.begin(this);
    }

    void OnWriteDone(bool ok) override { ok ? pause() : this->Finish(grpc::Status::OK); }
    void OnCancel() override {
        stop_.request_stop();
        bool paused = false;
        {
            std::lock_guard lock(mutex_);
            cancelled_ = true;
            paused = rounds_.leave(this, pause_);
        }
        if (paused) this->Finish(grpc::Status::OK);
    }
    void OnDone() override {
        if (refresher_) refresher_->remove(this);
        delete this;
    }

 private:
    // Bounds the rate of samples if a plugin asks for refreshes in a loop.
    static constexpr std::chrono::nanoseconds kRefreshDelay = std::chrono::milliseconds(20);

    void refresh() {
        const std::lock_guard lock(mutex_);
        if (pause_ > kRefreshDelay && rounds_.leave(this, pause_))
            rounds_.join(this, pause_ = kRefreshDelay);
        else
            stale_ = true;
    }
    bool take_sample() override {
        if (cancelled()) return this->Finish(grpc::Status::OK), false;
        const ScopedCall scope({stop_.get_token()});
        Sample sample = sample_();
        if (auto* status = std::get_if<grpc::Status>(&sample)) return this->Finish(*status), false;
        if (std::holds_alternative<Skip>(sample)) return pause(), false;
        message_ = std::move(std::get<Message>(sample));
        wire::repair_text(message_);
        return true;
    }
    void write_sample() override { this->StartWrite(&message_); }
    // Whoever ends the stream after the join takes the lock first, so that it is still there to be unlocked here.
    void pause() {
        {
            std::lock_guard lock(mutex_);
            pause_ = std::exchange(stale_, false) ? std::min(kRefreshDelay, period_) : period_;
            if (!cancelled_) return rounds_.join(this, pause_);
        }
        this->Finish(grpc::Status::OK);
    }
    bool cancelled() {
        std::lock_guard lock(mutex_);
        return cancelled_;
    }

    SampleRounds& rounds_;
    const std::chrono::nanoseconds period_;
    const std::function<Sample()> sample_;
    Refresher* const refresher_;
    std::stop_source stop_;
    Message message_;
    std::mutex mutex_;
    std::chrono::nanoseconds pause_{};  // the length of the current or latest pause
    bool stale_ = false;                // a refresh was requested after the current sample began
    bool cancelled_ = false;
};

// How often a host wants samples; what it does not say, or says wrongly, is a second, and never beyond an hour.
std::chrono::nanoseconds stats_period(int64_t asked_ns);

// Task events on their way to whoever listens; the newest kLimit wait while nobody does.
class EventHub {
 public:
    static constexpr size_t kLimit = 256;

    void emit(TaskEvent event);  // any thread
    grpc::ServerWriteReactor<driverpb::DriverTaskEvent>* subscribe();

 private:
    class Stream;
    std::mutex mutex_;
    std::deque<TaskEvent> backlog_;
    Stream* stream_ = nullptr;  // the newest subscriber; a host has one
};

// WaitTask: any number of calls for one task, one callback at the driver.
class WaitRegistry {
 public:
    WaitRegistry(Driver& driver, ThreadPool& pool) : driver_(driver), pool_(pool) {}
    grpc::ServerUnaryReactor* wait(const std::string& task_id, driverpb::WaitTaskResponse* response);

 private:
    class Call;
    void forget(const std::string& task_id, Call* call);
    void finish(const std::string& task_id, const Result<ExitResult>& result);

    Driver& driver_;
    ThreadPool& pool_;
    std::mutex mutex_;
    std::map<std::string, std::vector<Call*>> calls_;  // a key: the driver has been asked and has not answered yet
};

}  // namespace drover::sdk
