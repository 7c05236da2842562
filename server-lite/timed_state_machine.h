// SPDX-License-Identifier: Apache-2.0
// Wraps a StateMachine and records how long it takes to apply entries, and to write and load snapshots.
#pragma once
#include "server-lite/log/consensus.h"
#include "server-lite/runtime/runtime.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {

class TimedStateMachine final : public raft::StateMachine {
 public:
    TimedStateMachine(raft::StateMachine& inner, Runtime& runtime, ServerMetrics& metrics)
        : inner_(inner), runtime_(runtime), metrics_(metrics) {}

    std::vector<Status> apply(std::span<const raft::Entry> entries) override {
        const int64_t began = runtime_.mono_now();
        auto results = inner_.apply(entries);
        metrics_.since(ServerMetrics::Timer::FsmApply, began);
        return results;
    }

    std::function<Status(const raft::RecordSink&)> capture() override {
        return [this, write = inner_.capture()](const raft::RecordSink& sink) {
            const int64_t began = runtime_.mono_now();
            auto written = write(sink);
            if (written) metrics_.since(ServerMetrics::Timer::SnapshotPersist, began);
            return written;
        };
    }

    Status restore(const raft::RecordSource& source) override {
        const int64_t began = runtime_.mono_now();
        auto restored = inner_.restore(source);
        if (restored) metrics_.since(ServerMetrics::Timer::FsmRestore, began);
        return restored;
    }

 private:
    raft::StateMachine& inner_;
    Runtime& runtime_;
    ServerMetrics& metrics_;
};

}  // namespace drover::server
