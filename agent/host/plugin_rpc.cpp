// SPDX-License-Identifier: Apache-2.0
// PluginRpc's connection, and the calls that all plugins or all drivers have.
#include "agent/host/plugin_rpc.h"

#include <fcntl.h>
#include <google/protobuf/unknown_field_set.h>
#include <grpcpp/create_channel_posix.h>
#include <sys/socket.h>

#include "agent/host/dial.h"
#include "agent/host/plugin_rpc_impl.h"
#include "base/contain.h"
#include "rpc/grpc_channel.h"

namespace drover::agent {

namespace {

constexpr int kResponseBytesMax = 256 << 20;

// How most calls end: the answer as the SDK's value, or just that there was one.
template <class Response, class T>
auto converted(Done<T> done) {
    return [done = std::move(done)](Result<Response> r) {
        if (!r) return done(std::move(r).error());
        done(contain("a plugin's response", [&] { return wire::from_proto(*r); }));
    };
}
template <class Response>
auto finished(Done<void> done) {
    return [done = std::move(done)](Result<Response> r) { r ? done(Status()) : done(std::move(r).error()); };
}

// Init and Driver.Shutdown are newer than most plugins.
Done<void> tolerate_missing(Done<void> done) {
    return [done = std::move(done)](Status status) {
        if (!status && status.error().code() == Code::Unimplemented) return done(Status());
        done(std::move(status));
    };
}

// The field's number is reserved, so that it comes as an unknown one.
bool has_remote_tasks(const driverpb::DriverCapabilities& capabilities) {
    constexpr int kRemoteTasks = 7;
    const auto& unknown = capabilities.GetReflection()->GetUnknownFields(capabilities);
    for (int i = 0; i < unknown.field_count(); ++i) {
        const auto& field = unknown.field(i);
        if (field.number() == kRemoteTasks && field.type() == google::protobuf::UnknownField::TYPE_VARINT &&
            field.varint() != 0)
            return true;
    }
    return false;
}

}  // namespace

Result<std::shared_ptr<PluginRpc>> PluginRpc::connect(const Handshake& address, const HostLimits& limits,
                                                      boost::asio::io_context& io) {
    DROVER_TRY(UniqueFd fd, dial_plugin(address));
    pid_t peer = 0;
    if (address.network == Handshake::Network::Unix) {
        ucred credentials{};
        socklen_t size = sizeof credentials;
        if (::getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &credentials, &size) != 0)
            return Error::from_errno("SO_PEERCRED");
        peer = credentials.pid;
        if (credentials.uid != ::geteuid()) {
            return make_error(Code::PermissionDenied, "{} is served by user {}, expected {}", address.address,
                              credentials.uid, ::geteuid());
        }
    }
    auto arguments = ports::channel_arguments();
    arguments.SetMaxReceiveMessageSize(kResponseBytesMax);
    arguments.SetMaxSendMessageSize(-1);
    arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, "localhost");
    arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
    arguments.SetInt(GRPC_ARG_ENABLE_CHANNELZ, 0);
    arguments.SetInt(GRPC_ARG_ENABLE_PER_MESSAGE_COMPRESSION, 0);
    // The window would follow bandwidth times delay, and whoever reads slowly (an exec session's client) makes the
    // delay: tens of MB per stream. On a machine's own sockets the first 64 KiB are enough for full speed.
    arguments.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    UniqueFd watched(::fcntl(fd.get(), F_DUPFD_CLOEXEC, 0));
    if (!watched) return Error::from_errno("fcntl(F_DUPFD_CLOEXEC)");
    auto channel = grpc::CreateCustomInsecureChannelFromFd("plugin", fd.release(), arguments);
    return std::shared_ptr<PluginRpc>(
        new PluginRpc(std::make_shared<Impl>(std::move(channel), std::move(watched), peer, limits, io)));
}

PluginRpc::~PluginRpc() {
    close();
}

pid_t PluginRpc::peer_pid() const {
    return impl_->peer_pid;
}

void PluginRpc::on_trouble(std::function<void(std::string reason)> callback) {
    std::lock_guard lock(impl_->mutex);
    impl_->trouble = std::move(callback);
}

void PluginRpc::drop_calls() {
    impl_->cancel_calls([](Impl::Shape shape) { return shape == Impl::Shape::Unary; });
}

void PluginRpc::close() {
    {
        std::lock_guard lock(impl_->mutex);
        impl_->closed = true;
    }
    impl_->cancel_calls([](Impl::Shape) { return true; });
}

void PluginRpc::set_crash(Error error) {
    std::lock_guard lock(impl_->mutex);
    impl_->crash = std::move(error);
}

void PluginRpc::wait_idle() {
    std::unique_lock lock(impl_->mutex);
    impl_->idle.wait(lock, [&] { return impl_->calls.empty(); });
}

bool PluginRpc::idle() const {
    std::lock_guard lock(impl_->mutex);
    return impl_->calls.empty();
}

// ---- every plugin ----

void PluginRpc::plugin_info(int64_t deadline_ns, Done<sdk::PluginInfo> done) {
    impl_->unary<basepb::PluginInfoResponse>("PluginInfo", deadline_ns, basepb::PluginInfoRequest(),
                                             [done, impl = impl_](Result<basepb::PluginInfoResponse> r) {
                                                 if (!r) return done(std::move(r).error());
                                                 std::unique_lock lock(impl->mutex);
                                                 impl->plugin_name = r->name();
                                                 lock.unlock();
                                                 done(wire::from_proto(*r));
                                             });
}

void PluginRpc::config_schema(Done<std::optional<ConfigSchema>> done) {
    impl_->unary<basepb::ConfigSchemaResponse>(
        "ConfigSchema", impl_->limits.call_ns, basepb::ConfigSchemaRequest(),
        [done](Result<basepb::ConfigSchemaResponse> r) {
            if (!r) return done(std::move(r).error());
            if (!r->has_spec() || r->spec().block_case() == wire::hclspecpb::Spec::BLOCK_NOT_SET) {
                return done(std::optional<ConfigSchema>());
            }
            auto schema = contain("a plugin's schema", [&] { return ConfigSchema::compile(r->spec()); });
            if (!schema) return done(std::move(schema).error().context("the schema of the plugin's config"));
            done(std::optional<ConfigSchema>(std::move(*schema)));
        });
}

void PluginRpc::set_config(std::string msgpack, const sdk::AgentConfig& agent, std::string api_version,
                           Done<void> done) {
    basepb::SetConfigRequest request;
    request.set_msgpack_config(std::move(msgpack));
    request.set_plugin_api_version(std::move(api_version));
    wire::to_proto(agent, request.mutable_nomad_config());
    impl_->unary<basepb::SetConfigResponse>("SetConfig", impl_->limits.call_ns, std::move(request),
                                            finished<basepb::SetConfigResponse>(done));
}

void PluginRpc::shutdown(Done<void> done) {
    impl_->unary<plugin::Empty>("Shutdown", impl_->limits.shutdown_ns, plugin::Empty(),
                                finished<plugin::Empty>(done));
}

std::unique_ptr<OpenCall> PluginRpc::stdio(std::function<void(const std::string&)> text, Done<void> ended) {
    return impl_->stream<plugin::StdioData>(
        "StreamStdio", google::protobuf::Empty(), [text](const plugin::StdioData& m) { text(m.data()); },
        std::move(ended));
}

// ---- drivers ----

void PluginRpc::driver_init(Done<void> done) {
    impl_->unary<driverpb::InitResponse>("Init", impl_->limits.call_ns, driverpb::InitRequest(),
                                         finished<driverpb::InitResponse>(tolerate_missing(std::move(done))));
}

void PluginRpc::driver_shutdown(Done<void> done) {
    impl_->unary<driverpb::ShutdownResponse>(
        "Driver.Shutdown", impl_->limits.shutdown_ns, driverpb::ShutdownRequest(),
        finished<driverpb::ShutdownResponse>(tolerate_missing(std::move(done))));
}

void PluginRpc::task_config_schema(Done<ConfigSchema> done) {
    impl_->unary<driverpb::TaskConfigSchemaResponse>(
        "TaskConfigSchema", impl_->limits.call_ns, driverpb::TaskConfigSchemaRequest(),
        [done](Result<driverpb::TaskConfigSchemaResponse> r) {
            if (!r) return done(std::move(r).error());
            done(contain("a plugin's schema", [&] {
                     return ConfigSchema::compile(r->spec());
                 }).context("the schema of the driver's task config"));
        });
}

void PluginRpc::capabilities(Done<sdk::Capabilities> done) {
    impl_->unary<driverpb::CapabilitiesResponse>(
        "Capabilities", impl_->limits.call_ns, driverpb::CapabilitiesRequest(),
        [done, impl = impl_](Result<driverpb::CapabilitiesResponse> r) {
            if (!r) return done(std::move(r).error());
            impl->remote_tasks = has_remote_tasks(r->capabilities());
            done(wire::from_proto(r->capabilities()));
        });
}

bool PluginRpc::says_remote_tasks() const { return impl_->remote_tasks; }

std::unique_ptr<OpenCall> PluginRpc::fingerprint(std::function<void(sdk::Fingerprint)> message,
                                                 Done<void> ended) {
    return impl_->stream<driverpb::FingerprintResponse>(
        "Fingerprint", driverpb::FingerprintRequest(),
        [message](const driverpb::FingerprintResponse& m) { message(wire::from_proto(m)); },
        std::move(ended));
}

std::unique_ptr<OpenCall> PluginRpc::task_events(std::function<void(sdk::TaskEvent)> message,
                                                 Done<void> ended) {
    return impl_->stream<driverpb::DriverTaskEvent>(
        "TaskEvents", driverpb::TaskEventsRequest(),
        [message](const driverpb::DriverTaskEvent& m) { message(wire::from_proto(m)); }, std::move(ended));
}

// Without a deadline, as create_network(): an image may be pulled for hours, and what was made after we had given up
// would be nobody's. A plugin that hangs as a whole is found by its health check.
void PluginRpc::start_task(const sdk::TaskConfig& config, Done<sdk::StartedTask> done) {
    driverpb::StartTaskRequest request;
    wire::to_proto(config, request.mutable_task());
    impl_->unary<driverpb::StartTaskResponse>("StartTask", 0, std::move(request),
                                              converted<driverpb::StartTaskResponse>(done));
}

// Without a deadline, since a layer may hold millions of files.
void PluginRpc::task_disk_usage(const std::string& task_id, Done<sdk::TaskStorage> done) {
    using Response = driverpb::TaskDiskUsageResponse;
    driverpb::TaskDiskUsageRequest request;
    request.set_task_id(task_id);
    impl_->unary<Response>("TaskDiskUsage", 0, std::move(request),
                           [done = std::move(done)](Result<Response> response) {
                               response ? done(sdk::TaskStorage{response->bytes(), response->inodes()})
                                        : done(std::move(response).error());
                           });
}

void PluginRpc::prefetch_task(const sdk::TaskConfig& config, Done<void> done) {
    driverpb::PrefetchTaskRequest request;
    wire::to_proto(config, request.mutable_task());
    impl_->unary<driverpb::PrefetchTaskResponse>("PrefetchTask", 0, std::move(request),
                                                 finished<driverpb::PrefetchTaskResponse>(std::move(done)));
}

void PluginRpc::recover_task(const sdk::TaskHandle& handle, Done<void> done) {
    driverpb::RecoverTaskRequest request;
    request.set_task_id(handle.config.id);
    wire::to_proto(handle, request.mutable_handle());
    impl_->unary<driverpb::RecoverTaskResponse>("RecoverTask", impl_->limits.call_ns, std::move(request),
                                                finished<driverpb::RecoverTaskResponse>(done));
}

std::unique_ptr<OpenCall> PluginRpc::wait_task(const std::string& task_id, Done<sdk::ExitResult> done) {
    driverpb::WaitTaskRequest request;
    request.set_task_id(task_id);
    auto gate = std::make_shared<std::atomic<bool>>(false);
    auto context = impl_->unary<driverpb::WaitTaskResponse>(
        "WaitTask", 0, std::move(request), [done, gate, impl = impl_](Result<driverpb::WaitTaskResponse> r) {
            if (gate->load()) return;
            // Of a plugin that is being shut down neither the one nor the other is the task's end.
            if (r && impl->is_ending())
                return done(make_error(Code::Aborted, "plugin was shut down during WaitTask"));
            if (r) return done(wire::from_proto(*r));
            if (plugin_lost(r.error())) return done(std::move(r).error());
            // A task's end, unless it is the plugin's: some end their waits before they go.
            impl->when_certain([done, gate, error = std::move(r).error()](bool lost) {
                if (gate->load()) return;
                done(lost ? make_error(Code::Aborted, "plugin was lost during WaitTask: {}", error.message()) : error);
            });
        });
    return std::make_unique<OpenContext>(std::move(context), std::move(gate));
}

void PluginRpc::stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal,
                          Done<void> done) {
    driverpb::StopTaskRequest request;
    request.set_task_id(task_id);
    *request.mutable_timeout() = wire::duration_to_proto(timeout_ns);
    request.set_signal(signal);
    impl_->unary<driverpb::StopTaskResponse>("StopTask", timeout_ns + impl_->limits.stop_slack_ns,
                                             std::move(request), finished<driverpb::StopTaskResponse>(done));
}

void PluginRpc::destroy_task(const std::string& task_id, bool force, Done<void> done) {
    driverpb::DestroyTaskRequest request;
    request.set_task_id(task_id);
    request.set_force(force);
    impl_->unary<driverpb::DestroyTaskResponse>("DestroyTask", impl_->limits.call_ns, std::move(request),
                                                finished<driverpb::DestroyTaskResponse>(done));
}

void PluginRpc::confine_task(const std::string& task_id, const std::string& shared_cpus, Done<void> done) {
    driverpb::ConfineTaskRequest request;
    request.set_task_id(task_id);
    request.set_shared_cpus(shared_cpus);
    impl_->unary<driverpb::ConfineTaskResponse>("ConfineTask", impl_->limits.call_ns, std::move(request),
                                                finished<driverpb::ConfineTaskResponse>(done));
}

void PluginRpc::signal_task(const std::string& task_id, const std::string& signal, Done<void> done) {
    driverpb::SignalTaskRequest request;
    request.set_task_id(task_id);
    request.set_signal(signal);
    impl_->unary<driverpb::SignalTaskResponse>("SignalTask", impl_->limits.call_ns, std::move(request),
                                               finished<driverpb::SignalTaskResponse>(done));
}

void PluginRpc::inspect_task(const std::string& task_id, Done<sdk::TaskStatus> done) {
    driverpb::InspectTaskRequest request;
    request.set_task_id(task_id);
    impl_->unary<driverpb::InspectTaskResponse>("InspectTask", impl_->limits.call_ns, std::move(request),
                                                converted<driverpb::InspectTaskResponse>(done));
}

std::unique_ptr<OpenCall> PluginRpc::task_stats(const std::string& task_id, int64_t interval_ns,
                                                std::function<void(sdk::TaskStats)> message,
                                                Done<void> ended) {
    driverpb::TaskStatsRequest request;
    request.set_task_id(task_id);
    *request.mutable_collection_interval() = wire::duration_to_proto(interval_ns);
    return impl_->stream<driverpb::TaskStatsResponse>(
        "TaskStats", std::move(request),
        [message](const driverpb::TaskStatsResponse& m) {
            if (m.has_stats()) message(wire::from_proto(m.stats()));
        },
        std::move(ended));
}

void PluginRpc::create_network(const std::string& alloc_id, const std::string& hostname,
                               Done<sdk::CreatedNetwork> done) {
    done = impl_->with_crash(std::move(done));
    driverpb::CreateNetworkRequest request;
    request.set_alloc_id(alloc_id);
    request.set_hostname(hostname);
    impl_->unary<driverpb::CreateNetworkResponse>("CreateNetwork", 0, std::move(request),
                                                  converted<driverpb::CreateNetworkResponse>(done));
}

void PluginRpc::destroy_network(const std::string& alloc_id, const sdk::NetworkIsolation& network,
                                Done<void> done) {
    driverpb::DestroyNetworkRequest request;
    request.set_alloc_id(alloc_id);
    wire::to_proto(network, request.mutable_isolation_spec());
    impl_->unary<driverpb::DestroyNetworkResponse>("DestroyNetwork", impl_->limits.call_ns,
                                                   std::move(request),
                                                   finished<driverpb::DestroyNetworkResponse>(done));
}

void PluginRpc::exec_task(const std::string& task_id, const std::vector<std::string>& command,
                          int64_t timeout_ns, Done<sdk::ExecOutput> done) {
    driverpb::ExecTaskRequest request;
    request.set_task_id(task_id);
    for (const auto& part : command) request.add_command(part);
    *request.mutable_timeout() = wire::duration_to_proto(timeout_ns);
    impl_->unary<driverpb::ExecTaskResponse>("ExecTask", impl_->limits.exec_ns, std::move(request),
                                             converted<driverpb::ExecTaskResponse>(done));
}

}  // namespace drover::agent
