// SPDX-License-Identifier: Apache-2.0
// The life of a plugin process: check the host's cookie, serve on a private socket, say where, end when told to.
// Threads: main (waits for the end), gRPC's own few, and the worker pool's, of which an idle plugin has none.
#include "drover/serve.h"

#include <absl/synchronization/mutex.h>
#include <grpc/grpc.h>
#include <grpc/support/log.h>
#include <grpcpp/server_builder.h>
#include <malloc.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cstdlib>

#include "base/clock.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/log.h"
#include "plugin-sdk/process/crash_format.h"
#include "plugin-sdk/process/guard.h"
#include "plugin-sdk/server/device_service.h"
#include "plugin-sdk/server/driver_service.h"
#include "plugin-sdk/server/goplugin_services.h"
#include "plugin-sdk/server/handshake.h"
#include "plugin-sdk/server/stdout_claim.h"

namespace drover::sdk {
namespace {

constexpr size_t kThreadsMax = 2 * DriverService::kStartsMax;  // calls that block at the same time
constexpr int kMessageBytesMax = 64 << 20;
constexpr int64_t kIdleNs = 5'000'000'000;  // how long a thread waits for its next call
constexpr int kArenasMax = 2;               // of malloc: one for each of many short-lived threads only keeps memory

int g_end_fd = -1;  // an eventfd: readable once the process shall end

void ask_for_end() {
    uint64_t one = 1;
    ssize_t ignored = ::write(g_end_fd, &one, sizeof one);
    (void)ignored;
}

std::optional<std::string> environment(const char* name) {
    const char* value = std::getenv(name);
    return value ? std::optional<std::string>(value) : std::nullopt;
}

// Handlers, not SIG_IGN: an ignored signal stays ignored in every process we start, a handled one does not.
void install_signals() {
    struct sigaction action {};
    action.sa_flags = SA_RESTART;
    action.sa_handler = [](int) {};
    ::sigaction(SIGPIPE, &action, nullptr);  // a host that died must not take the plugin along
    ::sigaction(SIGINT, &action, nullptr);   // Ctrl-C at a terminal goes to the whole group: the host decides
    action.sa_handler = [](int) {
        int saved = errno;
        ask_for_end();
        errno = saved;
    };
    ::sigaction(SIGTERM, &action, nullptr);
}

// gRPC's messages as hclog lines too: the host reads stderr line by line.
void log_grpc(gpr_log_func_args* args) {
    log::Level level = args->severity == GPR_LOG_SEVERITY_ERROR  ? log::Level::Error
                       : args->severity == GPR_LOG_SEVERITY_INFO ? log::Level::Debug
                                                                 : log::Level::Trace;
    if (log::enabled(level)) log::write(level, "grpc", args->message, {{"file", args->file}, {"line", args->line}});
}

void release_free_heap() {
    ::malloc_trim(0);
}

// What is different between the kinds.
struct Plugin {
    PluginIdentity identity;
    std::function<grpc::Service*(ThreadPool&)> make_service;
};

int serve_until_end(const Plugin& plugin, const HandshakeRequest& request) {
    const std::string name = plugin.identity.name();
    const std::string version = plugin.identity.version();
    auto socket = SocketDir::create(request);
    if (!socket) {
        log::error(name, "cannot create a socket", {{"error", socket.error().message()}});
        return 1;
    }
    // All of it outlives main(): calls may still be running when the process ends; tasks are not theirs to wait for.
    auto* pool =
        new ThreadPool({.threads_max = kThreadsMax, .idle_ns = kIdleNs, .on_idle = release_free_heap});
    grpc::Service* service = plugin.make_service(*pool);
    auto* base = new BaseService(plugin.identity, *pool);
    auto* controller = new ControllerService(ask_for_end);
    auto* stdio = new StdioService;
    auto* broker = new BrokerService;
    auto* health = new HealthService;

    grpc::ServerBuilder builder;
    builder.AddListeningPort(grpc_address(socket->socket_path()), grpc::InsecureServerCredentials());
    builder.SetMaxReceiveMessageSize(kMessageBytesMax);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_BDP_PROBE, 0);  // windows that grow hold what a slow task does not read
    // An open call costs gRPC about 14 KB, and each task has one. Hosts neither compress nor need to be told that their
    // own deadline is over.
    for (const char* part : {GRPC_ARG_ENABLE_PER_MESSAGE_COMPRESSION, GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION,
                             GRPC_ARG_ENABLE_DEADLINE_CHECKS, GRPC_ARG_ENABLE_CHANNELZ})
        builder.AddChannelArgument(part, 0);
    for (grpc::Service* each : std::initializer_list<grpc::Service*>{service, base, controller, stdio, broker, health})
        builder.RegisterService(each);
    grpc::Server* server = builder.BuildAndStart().release();
    if (!server) {
        log::error(name, "cannot listen", {{"socket", socket->socket_path()}});
        return 1;
    }
    if (Status restricted = socket->restrict_socket(); !restricted) {
        log::error(name, "cannot restrict the socket", {{"error", restricted.error().message()}});
        return 1;
    }
    // Only now: a host dials at once.
    if (Status said = write_all(claim_stdout(), handshake_line(socket->socket_path())); !said) {
        log::error(name, "cannot write the handshake to stdout", {{"error", said.error().message()}});
        return 1;
    }
    release_free_heap();
    log::debug(name, "plugin is serving", {{"socket", socket->socket_path()}, {"version", version}});

    uint64_t count = 0;
    while (::read(g_end_fd, &count, sizeof count) < 0 && errno == EINTR) {
    }
    log::debug(name, "plugin is exiting");
    return 0;
}

int handshake_and_serve(const Plugin& plugin) {
    const char* kind = plugin.identity.type == PluginType::Driver ? "driver" : "device";
    auto request = read_handshake_request(kind, plugin.identity.name(), environment);
    if (!request) {
        fmt::print(stderr, "{}\n", request.error().message());
        return 1;
    }
    // Everything is written: the host filters.
    log::configure({.level = log::Level::Trace, .format = log::Format::Json, .file = {}, .colour = false, .fd = 2});
    g_end_fd = ::eventfd(0, EFD_CLOEXEC);
    ::mallopt(M_ARENA_MAX, kArenasMax);
    install_signals();
    gpr_set_log_function(log_grpc);
    // Debian builds Abseil with a search for deadlocks in each lock that gRPC takes.
    absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
    int status = detail::run_main([&] { return serve_until_end(plugin, *request); });
    // No destructors, no waiting: calls in progress may take as long as a task takes to stop. What must survive a kill
    // at any instruction survives this as well.
    ::_exit(status);
}

int serve_plugin(const Plugin& plugin) {
    return detail::run_main([&] { return handshake_and_serve(plugin); });
}

}  // namespace

int detail::run_main(const std::function<int()>& body) {
    claim_stdout();
    install_crash_handler(crash_format::kSignal);
    const auto status = guarded("the main thread", "", [&]() -> Result<int> { return body(); });
    if (!status) fmt::print(stderr, "[ERROR] the plugin cannot start: {}\n", status.error().message());
    return status.value_or(1);
}

int serve_driver(int, char**, std::unique_ptr<Driver> owned) {
    Driver* driver = owned.release();
    PluginIdentity identity{
        .type = PluginType::Driver,
        .name = [driver] { return driver->name(); },
        .version = [driver] { return driver->version(); },
        .config_schema = [driver] { return driver->config_schema(); },
        .set_config = [driver](auto msgpack, const auto& agent) { return driver->set_config(msgpack, agent); }};
    return serve_plugin({std::move(identity), [driver](ThreadPool& pool) {
                             auto* service = new DriverService(*driver, pool);
                             driver->attach(
                                 {.task_state_dir = environment("DROVER_TASK_STATE_DIR").value_or(""),
                                  .cgroup_parent = environment("DROVER_CGROUP_PARENT").value_or("drover"),
                                  .emit_event =
                                      [service](TaskEvent event) {
                                          if (event.timestamp_unix_ns == 0)
                                              event.timestamp_unix_ns = unix_now();
                                          service->events().emit(std::move(event));
                                      },
                                  .fingerprint_changed = [service] { service->fingerprints().refresh(); }});
                             return service;
                         }});
}

int serve_device(int, char**, std::unique_ptr<DevicePlugin> owned) {
    DevicePlugin* device = owned.release();
    PluginIdentity identity{.type = PluginType::Device,
                            .name = [device] { return device->name(); },
                            .version = [device] { return device->version(); },
                            .config_schema = [device] { return device->config_schema(); },
                            .set_config = [device](auto msgpack, const auto&) { return device->set_config(msgpack); }};
    const auto make_service = [device](ThreadPool& pool) {
        auto* service = new DeviceService(*device, pool);
        const std::string root = environment("DROVER_TASK_STATE_DIR").value_or("");
        device->attach_context({.state_dir = root.empty() ? "" : root + "/.device-" + device->name(),
                                .fingerprint_changed = [service] { service->fingerprints().refresh(); }});
        return service;
    };
    return serve_plugin({std::move(identity), make_service});
}

}  // namespace drover::sdk
