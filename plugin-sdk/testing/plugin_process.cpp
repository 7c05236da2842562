// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/plugin_process.h"

#include <fcntl.h>
#include <grpcpp/create_channel.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/ip_address.h"
#include "base/launch.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "plugin-sdk/server/handshake.h"
#include "plugin-sdk/testing/exit_status.h"
#include "plugin-sdk/testing/patience.h"
#include "plugin-sdk/testing/rpc_wire.h"
#include "plugin-sdk/testing/streams.h"
#include "proto/plugin/goplugin.pb.h"
#include "proto/plugin/health.pb.h"

namespace drover::sdk::testing {

namespace basepb = wire::basepb;
namespace driverpb = wire::driverpb;

namespace {

constexpr size_t kPrintedMax = 64 * 1024;
constexpr int kInterruptPollMs = 10;

struct Spawned {
    pid_t pid = 0;
    UniqueFd out;
};

Result<Spawned> spawn(const LaunchOptions& options) {
    StringMap env = {{"PATH", "/usr/sbin:/usr/bin:/sbin:/bin"}, {"PLUGIN_PROTOCOL_VERSIONS", "2"}};
    if (options.cookie) env[kCookieName] = kCookieValue;
    for (const auto& [key, value] : options.env) env[key] = value;
    std::vector<std::string> lines;
    for (const auto& [key, value] : env) lines.push_back(key + "=" + value);
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return Error::from_errno("pipe");
    UniqueFd reader(ends[0]), writer(ends[1]);
    UniqueFd errors;
    if (!options.stderr_path.empty()) {
        errors.reset(::open(options.stderr_path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
        if (!errors) return Error::from_errno(options.stderr_path);
    }
    Launch process{.argv = {options.binary},
                   .environment = &lines,
                   .descriptors = {-1, writer.get(), errors.get()},
                   .session = options.own_session && !options.gdb,
                   .death_signal = options.own_session ? SIGKILL : 0};
    process.argv.insert(process.argv.end(), options.args.begin(), options.args.end());
    if (options.gdb) {
        std::string args = "set args </dev/null >&3 2>&4 3>&- 4>&-";
        for (const std::string& arg : options.args) args += " '" + replace_all(arg, "'", "'\\''") + "'";
        process.argv = {"gdb", "-quiet", "-ex", "set print thread-events off", "-ex", args, options.binary};
        process.descriptors = {0, 1, 2, writer.get(), errors.get()};
    }
    auto started = launch(process);
    if (options.gdb) started = std::move(started).context("-gdb needs gdb in PATH");
    DROVER_TRY(const Launched child, std::move(started));
    return Spawned{child.pid, std::move(reader)};
}

// Up to a line's end, or the end of the pipe.
Result<std::string> read_line(int fd, int64_t timeout_ns, const CallHooks& hooks) {
    std::string text;
    for (int64_t deadline = mono_now() + timeout_ns;;) {
        pollfd wait{fd, POLLIN, 0};
        if (::poll(&wait, 1, kInterruptPollMs) <= 0) {
            if (hooks.interrupted && hooks.interrupted()) return Error(Code::Cancelled, "interrupted");
            if (mono_now() < deadline) continue;
            return make_error(Code::DeadlineExceeded,
                              "no handshake line from the plugin after {}, only \"{}\"",
                              format_duration(timeout_ns), text);
        }
        char byte;
        ssize_t n = ::read(fd, &byte, 1);
        if (n < 0 && errno == EINTR) continue;
        if (n <= 0) return text;
        text += byte;
        if (byte == '\n') return text;
        if (text.size() > kPrintedMax)
            return make_error(Code::InvalidArgument,
                              "found {} bytes without a newline, beginning with \"{}\"", text.size(),
                              text.substr(0, 80));
    }
}

// By the process, not by the end of its output: what it started may hold that open.
Result<int> wait_for_end(pid_t pid, int64_t timeout_ns, const CallHooks& hooks) {
    UniqueFd process(sys::pidfd_open(pid));
    const auto exited = [&] { return !process || sys::pidfd_exited(process.get(), 0); };
    eventually([&] { return exited() || (hooks.interrupted && hooks.interrupted()); }, timeout_ns);
    if (!exited())
        return make_error(Code::DeadlineExceeded, "the process is still running after {}",
                          format_duration(timeout_ns));
    return reap(pid);
}

bool is_loopback_address(const std::string& address) {
    const std::string host = address.substr(0, address.rfind(':'));
    const std::string bytes = ip_address_bytes(host);
    return host == "[::1]" || (bytes.size() == 4 && bytes[0] == 127);
}

template <class Request>
Request task_request(const std::string& task_id) {
    Request request;
    request.set_task_id(task_id);
    return request;
}

}  // namespace

PluginProcess::~PluginProcess() {
    if (running_) kill();
    if (size_t slash = socket_.rfind('/'); slash != std::string::npos && slash > 0) {
        ::unlink(socket_.c_str());
        // Plugins of ours make a directory for it; others put it straight into the one they were given.
        const std::string dir = socket_.substr(0, slash);
        const auto given = options_.env.find("PLUGIN_UNIX_SOCKET_DIR");
        if (given == options_.env.end() || dir != given->second) ::rmdir(dir.c_str());
    }
}

Result<std::unique_ptr<PluginProcess>> PluginProcess::launch(const LaunchOptions& options) {
    DROVER_TRY(Spawned spawned, spawn(options));
    std::unique_ptr<PluginProcess> plugin(new PluginProcess(options));
    plugin->pid_ = spawned.pid;
    plugin->running_ = true;
    plugin->out_ = std::move(spawned.out);
    DROVER_CHECK(plugin->connect());
    return plugin;
}

Status PluginProcess::connect() {
    const int64_t begun = mono_now();
    DROVER_TRY(line_, read_line(out_.get(), options_.call_timeout_ns, options_.hooks));
    launch_ns_ = mono_now() - begun;
    auto parts = split(trim(line_), '|');
    const bool tcp = parts.size() >= 5 && parts[2] == "tcp" && is_loopback_address(parts[3]);
    if (parts.size() < 5 || parts[0] != "1" || parts[1] != "2" || !(tcp || parts[2] == "unix") || parts[4] != "grpc")
        return make_error(Code::InvalidArgument, "handshake: expected 1|2|unix|<path>|grpc|, found \"{}\"",
                          trim(line_));
    if (!tcp) socket_ = parts[3];
    grpc::ChannelArguments arguments;
    arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, "localhost");
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    arguments.SetInt(GRPC_ARG_MAX_METADATA_SIZE, 16 << 20);  // as hosts do
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    arguments.SetMaxReceiveMessageSize(64 << 20);
    channel_ = {grpc::CreateCustomChannel(tcp ? parts[3] : grpc_address(socket_),
                                          grpc::InsecureChannelCredentials(), arguments),
                options_.call_timeout_ns, options_.hooks};
    return {};
}

Result<int> PluginProcess::run_to_end(const LaunchOptions& options, std::string* output) {
    DROVER_TRY(Spawned spawned, spawn(options));
    auto status = wait_for_end(spawned.pid, options.call_timeout_ns, options.hooks);
    if (!status) {
        ::kill(spawned.pid, SIGKILL);
        reap(spawned.pid);
        return std::move(status).error();
    }
    DROVER_CHECK(set_nonblocking(spawned.out.get()));
    char bytes[4096];
    output->clear();
    for (ssize_t n; output->size() < kPrintedMax && (n = ::read(spawned.out.get(), bytes, sizeof bytes)) > 0;)
        output->append(bytes, static_cast<size_t>(n));
    return status;
}

std::string PluginProcess::printed_after_handshake() {
    pollfd wait{out_.get(), POLLIN, 0};
    char bytes[1024];
    for (size_t read = 0; read < kPrintedMax && ::poll(&wait, 1, 0) > 0;) {
        const ssize_t n = ::read(out_.get(), bytes, sizeof bytes);
        if (n <= 0) break;
        read += static_cast<size_t>(n);
        if (printed_.size() < kPrintedMax) printed_.append(bytes, static_cast<size_t>(n));
    }
    return printed_;
}

void PluginProcess::kill() {
    if (!std::exchange(running_, false)) return;
    if (options_.gdb && ::kill(pid_, SIGTERM) == 0)  // lets gdb restore the terminal
        eventually([this] { return sys::read_proc_stat(pid_).state == 'Z'; });
    if (const auto status = kill_and_reap(pid_); status && options_.on_death) options_.on_death(*status);
}

Result<int> PluginProcess::shutdown(int64_t timeout_ns) {
    // The process may be gone before its answer is here: only its end counts.
    (void)call_rpc(channel_, "plugin.GRPCController.Shutdown", plugin::Empty(), timeout_ns);
    DROVER_TRY(int status, wait_for_end(pid_, timeout_ns, options_.hooks));
    running_ = false;
    if (is_signal_status(status) && options_.on_death) options_.on_death(status);
    return status;
}

Result<PluginInfo> PluginProcess::info() {
    return call_rpc<PluginInfo, basepb::PluginInfoResponse>(channel_, kBaseService + "PluginInfo",
                                                            basepb::PluginInfoRequest());
}

Result<std::optional<HclSpec>> PluginProcess::config_schema() {
    DROVER_TRY(const auto response,
               call_rpc<basepb::ConfigSchemaResponse>(channel_, kBaseService + "ConfigSchema",
                                                      basepb::ConfigSchemaRequest()));
    if (response.spec().block_case() == wire::hclspecpb::Spec::BLOCK_NOT_SET) return std::optional<HclSpec>();
    DROVER_TRY(HclSpec spec, wire::from_proto(response.spec()));
    return std::optional<HclSpec>(std::move(spec));
}

Status PluginProcess::set_config(const std::string& msgpack, const std::optional<AgentConfig>& agent) {
    basepb::SetConfigRequest request;
    request.set_msgpack_config(msgpack);
    request.set_plugin_api_version(wire::kApiVersion);
    if (agent) wire::to_proto(*agent, request.mutable_nomad_config());
    return call_rpc(channel_, kBaseService + "SetConfig", request);
}

Status PluginProcess::init() {
    const Status status = call_rpc(channel_, kDriverService + "Init", driverpb::InitRequest());
    return !status && status.error().code() == Code::Unimplemented ? Status() : status;
}

Result<HclSpec> PluginProcess::task_config_schema() {
    DROVER_TRY(const auto response,
               call_rpc<driverpb::TaskConfigSchemaResponse>(channel_, kDriverService + "TaskConfigSchema",
                                                            driverpb::TaskConfigSchemaRequest()));
    return wire::from_proto(response.spec());
}

Result<Capabilities> PluginProcess::capabilities() {
    DROVER_TRY(const auto response,
               call_rpc<driverpb::CapabilitiesResponse>(channel_, kDriverService + "Capabilities",
                                                        driverpb::CapabilitiesRequest()));
    return wire::from_proto(response.capabilities());
}

std::unique_ptr<Rpc<Fingerprint>> PluginProcess::open_fingerprint(int64_t timeout_ns) {
    return begin_rpc<Fingerprint, driverpb::FingerprintResponse>(channel_, kDriverService + "Fingerprint",
                                                                 driverpb::FingerprintRequest(), timeout_ns);
}

Result<Fingerprint> PluginProcess::fingerprint() {
    return open_fingerprint(channel_.timeout_ns)->result();
}

Result<bool> PluginProcess::healthy() {
    using Response = grpc::health::v1::HealthCheckResponse;
    grpc::health::v1::HealthCheckRequest request;
    request.set_service("plugin");
    DROVER_TRY(const auto response, call_rpc<Response>(channel_, "grpc.health.v1.Health.Check", request));
    return response.status() == Response::SERVING;
}

std::unique_ptr<Rpc<StartedTask>> PluginProcess::begin_start(const TaskConfig& config,
                                                             std::optional<int64_t> timeout_ns) {
    driverpb::StartTaskRequest request;
    wire::to_proto(config, request.mutable_task());
    return begin_rpc<StartedTask, driverpb::StartTaskResponse>(
        channel_, kDriverService + "StartTask", request,
        timeout_ns.value_or(std::max(channel_.timeout_ns, options_.start_timeout_ns)));
}

Result<StartedTask> PluginProcess::start_task(const TaskConfig& config) {
    return begin_start(config)->result();
}

Status PluginProcess::recover_task(const TaskHandle& handle) {
    driverpb::RecoverTaskRequest request;
    wire::to_proto(handle, request.mutable_handle());
    return call_rpc(channel_, kDriverService + "RecoverTask", request);
}

std::unique_ptr<TaskWait> PluginProcess::begin_wait(const std::string& task_id, int64_t timeout_ns) {
    return begin_rpc<ExitResult, driverpb::WaitTaskResponse>(
        channel_, kDriverService + "WaitTask", task_request<driverpb::WaitTaskRequest>(task_id), timeout_ns);
}

Result<ExitResult> PluginProcess::wait_task(const std::string& task_id, int64_t timeout_ns) {
    return begin_wait(task_id, timeout_ns > 0 ? timeout_ns : channel_.timeout_ns)->result();
}

Result<std::vector<ExitResult>> PluginProcess::wait_many(const std::vector<std::string>& task_ids,
                                                         int64_t timeout_ns,
                                                         const std::function<void()>& waiting) {
    std::vector<std::unique_ptr<TaskWait>> calls;
    for (const std::string& id : task_ids) calls.push_back(begin_wait(id, timeout_ns));
    // A call made after them and answered: all of them have reached the plugin.
    DROVER_CHECK(info());
    waiting();
    std::vector<ExitResult> results;
    for (const auto& call : calls) {
        DROVER_TRY(ExitResult exit, call->result());
        results.push_back(std::move(exit));
    }
    return results;
}

std::unique_ptr<Rpc<void>> PluginProcess::begin_stop(const std::string& task_id, int64_t timeout_ns,
                                                     const std::string& signal) {
    auto request = task_request<driverpb::StopTaskRequest>(task_id);
    *request.mutable_timeout() = wire::duration_to_proto(timeout_ns);
    request.set_signal(signal);
    return begin_rpc(channel_, kDriverService + "StopTask", request, channel_.timeout_ns + timeout_ns);
}

Status PluginProcess::stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) {
    return begin_stop(task_id, timeout_ns, signal)->result();
}

Status PluginProcess::destroy_task(const std::string& task_id, bool force) {
    auto request = task_request<driverpb::DestroyTaskRequest>(task_id);
    request.set_force(force);
    return call_rpc(channel_, kDriverService + "DestroyTask", request);
}

Result<std::vector<std::string>> PluginProcess::list_tasks() {
    DROVER_TRY(const auto response,
               call_rpc<driverpb::ListTasksResponse>(channel_, kDriverService + "ListTasks",
                                                     driverpb::ListTasksRequest()));
    return std::vector<std::string>(response.task_ids().begin(), response.task_ids().end());
}

Result<TaskStatus> PluginProcess::inspect_task(const std::string& task_id) {
    return call_rpc<TaskStatus, driverpb::InspectTaskResponse>(
        channel_, kDriverService + "InspectTask", task_request<driverpb::InspectTaskRequest>(task_id));
}

std::unique_ptr<Rpc<TaskStats>> PluginProcess::open_task_stats(const std::string& task_id,
                                                               int64_t interval_ns, int64_t timeout_ns) {
    auto request = task_request<driverpb::TaskStatsRequest>(task_id);
    *request.mutable_collection_interval() = wire::duration_to_proto(interval_ns);
    const auto convert = [](const RawRpc::Message& message) -> Result<TaskStats> {
        return wire::from_proto(static_cast<const driverpb::TaskStatsResponse&>(message).stats());
    };
    return std::make_unique<Rpc<TaskStats>>(channel_, kDriverService + "TaskStats", request, timeout_ns,
                                            convert);
}

Result<std::vector<TaskStats>> PluginProcess::task_stats(const std::string& task_id, int64_t interval_ns,
                                                         size_t samples) {
    return open_task_stats(task_id, interval_ns, channel_.timeout_ns)->results(samples);
}

Result<TaskEvent> PluginProcess::task_event() {
    return call_rpc<TaskEvent, driverpb::DriverTaskEvent>(channel_, kDriverService + "TaskEvents",
                                                          driverpb::TaskEventsRequest());
}

Status PluginProcess::confine_task(const std::string& task_id, const std::string& shared_cpus) {
    auto request = task_request<driverpb::ConfineTaskRequest>(task_id);
    request.set_shared_cpus(shared_cpus);
    return call_rpc(channel_, kDriverService + "ConfineTask", request);
}

Status PluginProcess::signal_task(const std::string& task_id, const std::string& signal) {
    auto request = task_request<driverpb::SignalTaskRequest>(task_id);
    request.set_signal(signal);
    return call_rpc(channel_, kDriverService + "SignalTask", request);
}

Result<CreatedNetwork> PluginProcess::create_network(const std::string& alloc_id, const std::string& hostname) {
    driverpb::CreateNetworkRequest request;
    request.set_alloc_id(alloc_id);
    request.set_hostname(hostname);
    return call_rpc<CreatedNetwork, driverpb::CreateNetworkResponse>(
        channel_, kDriverService + "CreateNetwork", request);
}

Status PluginProcess::destroy_network(const std::string& alloc_id, const NetworkIsolation& network) {
    driverpb::DestroyNetworkRequest request;
    request.set_alloc_id(alloc_id);
    wire::to_proto(network, request.mutable_isolation_spec());
    return call_rpc(channel_, kDriverService + "DestroyNetwork", request);
}

Result<ExecOutput> PluginProcess::exec_task(const std::string& task_id, const std::vector<std::string>& command,
                                            int64_t timeout_ns) {
    auto request = task_request<driverpb::ExecTaskRequest>(task_id);
    request.mutable_command()->Assign(command.begin(), command.end());
    *request.mutable_timeout() = wire::duration_to_proto(timeout_ns);
    return call_rpc<ExecOutput, driverpb::ExecTaskResponse>(channel_, kDriverService + "ExecTask", request,
                                                            channel_.timeout_ns + timeout_ns);
}

std::unique_ptr<ExecSession> PluginProcess::exec_task_streaming(const std::string& task_id,
                                                                const ExecRequest& request) {
    return ExecSession::open(channel_.connection, task_id, request);
}

Result<bool> PluginProcess::idle_streams_stay_open() {
    const auto stdio = open_stream(channel_, HostStream::Stdio),
               broker = open_stream(channel_, HostStream::Broker),
               events = open_stream(channel_, HostStream::TaskEvents);
    DROVER_CHECK(info());
    return !stdio->end() && !broker->end() && !events->end();
}

}  // namespace drover::sdk::testing
