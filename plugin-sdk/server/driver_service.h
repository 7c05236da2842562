// SPDX-License-Identifier: Apache-2.0
// The Driver service: each RPC becomes one call of sdk::Driver on the worker pool; the long ones are in streams.h.
#pragma once
#include "drover/driver.h"
#include "plugin-sdk/server/fingerprinter.h"
#include "plugin-sdk/server/streams.h"
#include "plugin-sdk/server/work_lane.h"
#include "proto/plugin/driver.grpc.pb.h"

namespace drover::sdk {

class DriverService final : public driverpb::Driver::CallbackService {
 public:
    // The pool needs more threads than this, so that blocked starts leave some for the calls that stop them.
    static constexpr size_t kStartsMax = 512;

    DriverService(Driver& driver, ThreadPool& pool, int64_t fingerprint_timeout_ns = kFingerprintTimeoutNs)
        : driver_(driver),
          pool_(pool),
          fingerprint_timeout_ns_(fingerprint_timeout_ns),
          starts_(pool, std::min(driver.starts_at_once(), kStartsMax)),
          rounds_(pool),
          waits_(driver, pool) {}
    EventHub& events() { return events_; }
    Refresher& fingerprints() { return fingerprints_; }

    using Context = grpc::CallbackServerContext;
    using Reactor = grpc::ServerUnaryReactor;
    Reactor* Init(Context*, const driverpb::InitRequest*, driverpb::InitResponse*) override;
    Reactor* Shutdown(Context*, const driverpb::ShutdownRequest*, driverpb::ShutdownResponse*) override;
    Reactor* TaskConfigSchema(Context*, const driverpb::TaskConfigSchemaRequest*,
                              driverpb::TaskConfigSchemaResponse*) override;
    Reactor* Capabilities(Context*, const driverpb::CapabilitiesRequest*, driverpb::CapabilitiesResponse*) override;
    grpc::ServerWriteReactor<driverpb::FingerprintResponse>* Fingerprint(Context*,
                                                                         const driverpb::FingerprintRequest*) override;
    Reactor* RecoverTask(Context*, const driverpb::RecoverTaskRequest*, driverpb::RecoverTaskResponse*) override;
    Reactor* StartTask(Context*, const driverpb::StartTaskRequest*, driverpb::StartTaskResponse*) override;
    Reactor* WaitTask(Context*, const driverpb::WaitTaskRequest*, driverpb::WaitTaskResponse*) override;
    Reactor* StopTask(Context*, const driverpb::StopTaskRequest*, driverpb::StopTaskResponse*) override;
    Reactor* DestroyTask(Context*, const driverpb::DestroyTaskRequest*, driverpb::DestroyTaskResponse*) override;
    Reactor* InspectTask(Context*, const driverpb::InspectTaskRequest*, driverpb::InspectTaskResponse*) override;
    grpc::ServerWriteReactor<driverpb::TaskStatsResponse>* TaskStats(Context*,
                                                                     const driverpb::TaskStatsRequest*) override;
    grpc::ServerWriteReactor<driverpb::DriverTaskEvent>* TaskEvents(Context*,
                                                                    const driverpb::TaskEventsRequest*) override;
    Reactor* SignalTask(Context*, const driverpb::SignalTaskRequest*, driverpb::SignalTaskResponse*) override;
    Reactor* TaskDiskUsage(Context* context, const driverpb::TaskDiskUsageRequest* request,
                           driverpb::TaskDiskUsageResponse* response) override;
    Reactor* ListTasks(Context* context, const driverpb::ListTasksRequest* request,
                       driverpb::ListTasksResponse* response) override;
    Reactor* PrefetchTask(Context* context, const driverpb::PrefetchTaskRequest* request,
                          driverpb::PrefetchTaskResponse* response) override;
    Reactor* ConfineTask(Context*, const driverpb::ConfineTaskRequest*,
                         driverpb::ConfineTaskResponse*) override;
    Reactor* ExecTask(Context*, const driverpb::ExecTaskRequest*, driverpb::ExecTaskResponse*) override;
    grpc::ServerBidiReactor<driverpb::ExecTaskStreamingRequest, driverpb::ExecTaskStreamingResponse>* ExecTaskStreaming(
        Context*) override;
    Reactor* CreateNetwork(Context*, const driverpb::CreateNetworkRequest*, driverpb::CreateNetworkResponse*) override;
    Reactor* DestroyNetwork(Context*, const driverpb::DestroyNetworkRequest*,
                            driverpb::DestroyNetworkResponse*) override;

 private:
    // Runs `call` on the pool and finishes with what it returns. The messages live until then.
    Reactor* run(Context* context, google::protobuf::Message* response, std::string_view name,
                 std::string_view task_id, std::function<Status()> call);
    // Registers a start, which cancel_start() can stop for as long as the result exists.
    std::shared_ptr<std::stop_source> begin_start(const std::string& task_id);
    void cancel_start(const std::string& task_id);

    sdk::Driver& driver_;
    ThreadPool& pool_;
    const int64_t fingerprint_timeout_ns_;
    std::mutex mutex_;  // guards pending_starts_
    std::multimap<std::string, std::stop_source> pending_starts_;
    Refresher fingerprints_;
    WorkLane starts_;
    SampleRounds rounds_;
    EventHub events_;
    WaitRegistry waits_;
};

}  // namespace drover::sdk
