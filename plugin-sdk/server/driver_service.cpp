// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/driver_service.h"

#include "base/clock.h"
#include "plugin-sdk/process/unknown_outcome.h"
#include "plugin-sdk/server/exec_call.h"
#include "plugin-sdk/wire/driver_wire.h"

namespace drover::sdk {
DriverService::Reactor* DriverService::run(Context* context, google::protobuf::Message* response,
                                           std::string_view name, std::string_view task_id,
                                           std::function<Status()> call) {
    return run_call(pool_, context, response, name, task_id, std::move(call));
}

std::shared_ptr<std::stop_source> DriverService::begin_start(const std::string& task_id) {
    const std::lock_guard lock(mutex_);
    const auto entry = pending_starts_.emplace(task_id, std::stop_source());
    return {&entry->second, [this, entry](std::stop_source*) {
                const std::lock_guard erasing(mutex_);
                pending_starts_.erase(entry);
            }};
}

void DriverService::cancel_start(const std::string& task_id) {
    std::vector<std::stop_source> sources;
    {
        const std::lock_guard lock(mutex_);
        const auto [first, last] = pending_starts_.equal_range(task_id);
        for (auto entry = first; entry != last; ++entry) sources.push_back(entry->second);
    }
    for (auto& source : sources) source.request_stop();  // runs the plugin's callbacks, so without the lock
}

DriverService::Reactor* DriverService::Init(Context* context, const driverpb::InitRequest*, driverpb::InitResponse*) {
    return run(context, nullptr, "Init", "", [] { return Status(); });
}

// The agent stops, the tasks do not: nothing to do.
DriverService::Reactor* DriverService::Shutdown(Context* context, const driverpb::ShutdownRequest*,
                                                driverpb::ShutdownResponse*) {
    return run(context, nullptr, "Shutdown", "", [] { return Status(); });
}

DriverService::Reactor* DriverService::TaskConfigSchema(Context* context, const driverpb::TaskConfigSchemaRequest*,
                                                        driverpb::TaskConfigSchemaResponse* response) {
    return run(context, response, "TaskConfigSchema", "", [this, response]() -> Status {
        wire::to_proto(driver_.task_config_schema(), response->mutable_spec());
        return {};
    });
}

DriverService::Reactor* DriverService::Capabilities(Context* context, const driverpb::CapabilitiesRequest*,
                                                    driverpb::CapabilitiesResponse* response) {
    return run(context, response, "Capabilities", "", [this, response]() -> Status {
        wire::to_proto(driver_.capabilities(), response->mutable_capabilities());
        return {};
    });
}

grpc::ServerWriteReactor<driverpb::FingerprintResponse>* DriverService::Fingerprint(
    Context*, const driverpb::FingerprintRequest*) {
    using Stream = PeriodicStream<driverpb::FingerprintResponse>;
    Fingerprinter<sdk::Fingerprint> calls(
        pool_, fingerprint_timeout_ns_, [this] { return driver_.fingerprint(); },
        [this] { fingerprints_.refresh(); });
    auto sample = [calls, last = std::optional<sdk::Fingerprint>()]() mutable -> Stream::Sample {
        const auto result =
            calls.next().value_or(Result<sdk::Fingerprint>(Error(Code::Unknown, calls.overdue_message())));
        sdk::Fingerprint now = result.value_or(last.value_or(sdk::Fingerprint()));
        if (!result) {  // the stream stays open, so that the driver can become healthy again
            now.health = Health::Unhealthy;
            now.description = result.error().message();
        }
        if (last == now) return Stream::Skip{};
        driverpb::FingerprintResponse message;
        wire::to_proto(now, &message);
        last = std::move(now);
        return message;
    };
    const auto period_ns =
        guarded("Fingerprint", "", [&]() -> Result<int64_t> { return driver_.fingerprint_period_ns(); });
    if (!period_ns) return Stream::failed(rounds_, period_ns.error());
    return new Stream(rounds_, std::chrono::nanoseconds(*period_ns), std::move(sample), &fingerprints_);
}

DriverService::Reactor* DriverService::RecoverTask(Context* context, const driverpb::RecoverTaskRequest* request,
                                                   driverpb::RecoverTaskResponse*) {
    const std::string& id = request->task_id().empty() ? request->handle().config().id() : request->task_id();
    return run(context, nullptr, "RecoverTask", id, [this, request]() -> Status {
        TaskHandle handle = wire::from_proto(request->handle());
        if (handle.config.id.empty()) handle.config.id = request->task_id();
        if (handle.config.id.empty())
            return make_error(Code::InvalidArgument, "RecoverTask: neither handle.config.id nor task_id is set");
        return retry_if_unanswered(driver_.recover_task(handle));
    });
}

DriverService::Reactor* DriverService::StartTask(Context* context, const driverpb::StartTaskRequest* request,
                                                 driverpb::StartTaskResponse* response) {
    const auto start = begin_start(request->task().id());
    auto handler = [=, this]() -> Status {
        // It may have waited for its turn. An agent that has died meanwhile left nobody who knows of this
        // task, and the next one starts it under another id.
        if (context->IsCancelled()) return make_error(Code::Cancelled, "the caller cancelled the request");
        if (request->task().id().empty())
            return make_error(Code::InvalidArgument, "StartTask: task.id is not set");
        if (start->stop_requested())
            return make_error(Code::Cancelled, "the task was stopped before it started");
        const ScopedCall scope({start->get_token(), current_call().deadline_ns});
        DROVER_TRY(StartedTask started, driver_.start_task(wire::from_proto(request->task())));
        wire::to_proto(started, response);
        return {};
    };
    std::string volumes;
    for (const auto& mount : request->task().mounts())
        if (!mount.request_name().empty()) volumes += mount.host_path() + ":";
    return run_call(starts_, context, response, "StartTask", request->task().id(), std::move(handler),
                    start->get_token(), volumes);
}

DriverService::Reactor* DriverService::WaitTask(Context*, const driverpb::WaitTaskRequest* request,
                                                driverpb::WaitTaskResponse* response) {
    return waits_.wait(request->task_id(), response);
}

DriverService::Reactor* DriverService::StopTask(Context* context, const driverpb::StopTaskRequest* request,
                                                driverpb::StopTaskResponse*) {
    return run(context, nullptr, "StopTask", request->task_id(), [this, request] {
        cancel_start(request->task_id());
        return driver_.stop_task(request->task_id(), wire::duration_from_proto(request->timeout()), request->signal());
    });
}

DriverService::Reactor* DriverService::DestroyTask(Context* context, const driverpb::DestroyTaskRequest* request,
                                                   driverpb::DestroyTaskResponse*) {
    return run(context, nullptr, "DestroyTask", request->task_id(), [this, request] {
        if (request->force()) cancel_start(request->task_id());
        return retry_if_unanswered(
            driver_.destroy_task(request->task_id(), request->force() ? Force::Yes : Force::No));
    });
}

DriverService::Reactor* DriverService::InspectTask(Context* context, const driverpb::InspectTaskRequest* request,
                                                   driverpb::InspectTaskResponse* response) {
    return run(context, response, "InspectTask", request->task_id(), [this, request, response]() -> Status {
        DROVER_TRY(TaskStatus status, driver_.inspect_task(request->task_id()));
        wire::to_proto(status, response);
        return {};
    });
}

grpc::ServerWriteReactor<driverpb::TaskStatsResponse>* DriverService::TaskStats(
    Context*, const driverpb::TaskStatsRequest* request) {
    using Stream = PeriodicStream<driverpb::TaskStatsResponse>;
    const auto period = stats_period(wire::duration_from_proto(request->collection_interval()));
    // The request does not outlive this call.
    auto sample = [this, task_id = request->task_id()]() -> Stream::Sample {
        auto stats = guarded("TaskStats", task_id, [&] { return driver_.task_stats(task_id); });
        if (!stats) {
            // An error would be logged by the host once an interval, for ever.
            if (stats.error().code() == Code::Unimplemented) return Stream::Skip{};
            return wire::to_status(stats.error());
        }
        stats->id = task_id;
        if (stats->timestamp_unix_ns == 0) stats->timestamp_unix_ns = unix_now();
        driverpb::TaskStatsResponse message;
        wire::to_proto(*stats, message.mutable_stats());
        return message;
    };
    return new Stream(rounds_, period, std::move(sample));
}

grpc::ServerWriteReactor<driverpb::DriverTaskEvent>* DriverService::TaskEvents(Context*,
                                                                               const driverpb::TaskEventsRequest*) {
    return events_.subscribe();
}

DriverService::Reactor* DriverService::TaskDiskUsage(Context* context,
                                                     const driverpb::TaskDiskUsageRequest* request,
                                                     driverpb::TaskDiskUsageResponse* response) {
    return run(context, response, "TaskDiskUsage", request->task_id(), [this, request, response]() -> Status {
        DROVER_TRY(const auto used, driver_.task_storage(request->task_id()));
        response->set_bytes(used.bytes);
        response->set_inodes(used.inodes);
        return {};
    });
}

DriverService::Reactor* DriverService::ListTasks(Context* context,
                                                 const driverpb::ListTasksRequest* /*request*/,
                                                 driverpb::ListTasksResponse* response) {
    return run(context, response, "ListTasks", "", [this, response]() -> Status {
        DROVER_TRY(const auto ids, driver_.stored_task_ids());
        response->mutable_task_ids()->Add(ids.begin(), ids.end());
        return {};
    });
}

DriverService::Reactor* DriverService::PrefetchTask(Context* context,
                                                    const driverpb::PrefetchTaskRequest* request,
                                                    driverpb::PrefetchTaskResponse* /*response*/) {
    return run(context, nullptr, "PrefetchTask", request->task().id(),
               [this, request] { return driver_.prefetch_task(wire::from_proto(request->task())); });
}

DriverService::Reactor* DriverService::ConfineTask(Context* context,
                                                   const driverpb::ConfineTaskRequest* request,
                                                   driverpb::ConfineTaskResponse*) {
    return run(context, nullptr, "ConfineTask", request->task_id(),
               [this, request] { return driver_.confine_task(request->task_id(), request->shared_cpus()); });
}

DriverService::Reactor* DriverService::SignalTask(Context* context, const driverpb::SignalTaskRequest* request,
                                                  driverpb::SignalTaskResponse*) {
    return run(context, nullptr, "SignalTask", request->task_id(),
               [this, request] { return driver_.signal_task(request->task_id(), request->signal()); });
}

DriverService::Reactor* DriverService::ExecTask(Context* context, const driverpb::ExecTaskRequest* request,
                                                driverpb::ExecTaskResponse* response) {
    return run(context, response, "ExecTask", request->task_id(), [this, request, response]() -> Status {
        std::vector<std::string> command(request->command().begin(), request->command().end());
        DROVER_TRY(ExecOutput output,
                   driver_.exec_task(request->task_id(), command, wire::duration_from_proto(request->timeout())));
        wire::to_proto(output, response);
        return {};
    });
}

grpc::ServerBidiReactor<driverpb::ExecTaskStreamingRequest, driverpb::ExecTaskStreamingResponse>*
DriverService::ExecTaskStreaming(Context*) {
    return new ExecCall(driver_, pool_);
}

DriverService::Reactor* DriverService::CreateNetwork(Context* context, const driverpb::CreateNetworkRequest* request,
                                                     driverpb::CreateNetworkResponse* response) {
    return run(context, response, "CreateNetwork", request->alloc_id(),
               [this, request, response]() -> Status {
                   DROVER_TRY(CreatedNetwork network,
                              driver_.create_network(request->alloc_id(), request->hostname()));
                   wire::to_proto(network, response);
                   return {};
               });
}

DriverService::Reactor* DriverService::DestroyNetwork(Context* context, const driverpb::DestroyNetworkRequest* request,
                                                      driverpb::DestroyNetworkResponse*) {
    return run(context, nullptr, "DestroyNetwork", request->alloc_id(), [this, request] {
        return driver_.destroy_network(request->alloc_id(), wire::from_proto(request->isolation_spec()));
    });
}

}  // namespace drover::sdk
