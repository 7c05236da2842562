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
#include <variant>
#include <vector>

#include "base/thread_pool.h"
#include "drover/driver.h"
#include "plugin-sdk/process/guard.h"
#include "plugin-sdk/server/sample_rounds.h"
#include "plugin-sdk/wire/driver_wire.h"
#include "proto/plugin/driver.pb.h"

namespace drover::sdk {

namespace driverpb = hashicorp::nomad::plugins::drivers::proto;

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

    PeriodicStream(SampleRounds& rounds, std::chrono::nanoseconds period, std::function<Sample()> sample)
        : rounds_(rounds), period_(period), sample_(std::move(sample)) {
        rounds_.begin(this);
    }

    void OnWriteDone(bool ok) override { ok ? pause() : this->Finish(grpc::Status::OK); }
    void OnCancel() override {
        bool paused = false;
        {
            std::lock_guard lock(mutex_);
            cancelled_ = true;
            paused = rounds_.leave(this, period_);
        }
        if (paused) this->Finish(grpc::Status::OK);
    }
    void OnDone() override { delete this; }

 private:
    bool take_sample() override {
        if (cancelled()) return this->Finish(grpc::Status::OK), false;
        Sample sample = sample_();
        if (auto* status = std::get_if<grpc::Status>(&sample)) return this->Finish(*status), false;
        if (std::holds_alternative<Skip>(sample)) return pause(), false;
        message_ = std::move(std::get<Message>(sample));
        return true;
    }
    void write_sample() override { this->StartWrite(&message_); }
    // Whoever ends the stream after the join takes the lock first, so that it is still there to be unlocked here.
    void pause() {
        {
            std::lock_guard lock(mutex_);
            if (!cancelled_) return rounds_.join(this, period_);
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
    Message message_;
    std::mutex mutex_;
    bool cancelled_ = false;
};

void finish_call(grpc::ServerUnaryReactor* reactor, const Status& status);

// A unary call on the pool or in a lane: finishes with what `call` returns. The messages live until then.
// `name` and `task_id` are passed to guarded(), and must live as long.
template <class Workers>
grpc::ServerUnaryReactor* run_call(Workers& workers, grpc::CallbackServerContext* context,
                                   std::string_view name, std::string_view task_id,
                                   std::function<Status()> call) {
    grpc::ServerUnaryReactor* reactor = context->DefaultReactor();
    workers.post([reactor, name, task_id, call = std::move(call)] {
        finish_call(reactor, guarded(name, task_id, call));
    });
    return reactor;
}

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
