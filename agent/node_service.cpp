// SPDX-License-Identifier: Apache-2.0
#include "agent/node_service.h"

#include <openssl/crypto.h>

#include <future>
#include <thread>

#include "agent/common/strand.h"
#include "agent/devices/device_manager.h"
#include "agent/host/image_client.h"
#include "agent/link/node_credentials.h"
#include "agent/logs/follow.h"
#include "agent/metrics/node_metrics.h"
#include "agent/network/alloc_network.h"
#include "agent/node_metadata.h"
#include "agent/remote/port_relay.h"
#include "agent/remote/upload.h"
#include "agent/services/check_results.h"
#include "agent/storage/volumes/disk.h"
#include "agent/storage/volumes/volume_monitor.h"
#include "base/clock.h"
#include "base/error_reason.h"
#include "base/files.h"
#include "model/volumes.h"

namespace drover::agent {
namespace {

constexpr auto kAnswer = std::chrono::seconds(10);
constexpr auto kPluginRestart =
    std::chrono::seconds(75);  // its shutdown, its launch at the longest, its config

constexpr auto kImageCommand = std::chrono::seconds(60);  // the first list measures every layer

constexpr auto kDriverComes = std::chrono::seconds(5);
constexpr auto kDriverAgain = std::chrono::milliseconds(20);

// Runs on the runner's strand, and calls its second argument with the answer, now or later.
template <class T>
using Ask = std::function<void(AllocRunner&, std::function<void(Result<T>)>)>;

template <class T>
Result<T> ask_runner(const std::shared_ptr<AllocRunner>& runner, Ask<T> ask) {
    auto promise = std::make_shared<std::promise<Result<T>>>();
    auto future = promise->get_future();
    run_on(runner->strand(), [runner, promise, ask = std::move(ask)] {
        ask(*runner, [promise](Result<T> result) { promise->set_value(std::move(result)); });
    });
    if (future.wait_for(kAnswer) != std::future_status::ready) {
        return make_error(Code::DeadlineExceeded, "allocation {:?} did not respond in time", runner->id());
    }
    return future.get();
}

// A plugin that was killed or replaced, and each one after a restart of the agent, is back in a moment: who wants
// something of its tasks waits for it. Unavailable is the answer to what was not passed on.
template <class T>
Result<T> ask_when_connected(const std::shared_ptr<AllocRunner>& runner, const Ask<T>& ask) {
    const auto deadline = std::chrono::steady_clock::now() + kDriverComes;
    for (;;) {
        auto answer = ask_runner<T>(runner, ask);
        if (answer || answer.error().code() != Code::Unavailable || std::chrono::steady_clock::now() > deadline)
            return answer;
        std::this_thread::sleep_for(kDriverAgain);
    }
}

// Measuring may take minutes, so the previous result has to do if a new one is late.
uint64_t recent_disk_bytes(const std::shared_ptr<AllocRunner>& runner) {
    const auto measured = std::make_shared<std::promise<void>>();
    const auto done = measured->get_future();
    run_on(runner->strand(), [runner, measured] {
        runner->measure_disk(5 * kSecond, [measured](const auto&) { measured->set_value(); });
    });
    done.wait_for(std::chrono::milliseconds(500));
    return runner->disk_bytes();
}

Error no_log_entry(const ports::LogRequest& request) {
    return make_error(Code::NotFound, "log entry for task {:?} and log type {:?} not found", request.task,
                      request.type);
}

Result<std::unique_ptr<ports::FrameStream>> stream_retained_logs(const AllocDir& dir,
                                                                 const ports::LogRequest& request) {
    const auto name = fmt::format("{}.{}", request.task, request.type);
    DROVER_TRY(const auto logs, dir.open_logs());
    DROVER_TRY(const auto files, logs.list());
    if (std::ranges::none_of(files, [&](const auto& file) { return file.starts_with(name + "."); }))
        return no_log_entry(request);
    return follow_logs(dir, name, request.origin, request.offset, nullptr);
}

}  // namespace

NodeService::NodeService(Sources sources)
    : sources_(std::move(sources)), probe_(sources_.alloc_root, sources_.core_mhz) {}
NodeService::~NodeService() = default;

std::string NodeService::node_id() const {
    return sources_.node_id;
}

bool NodeService::has_alloc(const std::string& alloc_id) const {
    return sources_.registry->find(alloc_id) != nullptr || sources_.registry->was_collected(alloc_id);
}

Result<std::shared_ptr<AllocRunner>> NodeService::runner(const std::string& alloc_id) const {
    auto found = sources_.registry->find(alloc_id);
    if (!found) return sources_.registry->not_found(alloc_id);
    return found;
}

// ---- files

Result<std::vector<model::AllocFileInfo>> NodeService::list_files(const std::string& alloc_id,
                                                                  const std::string& path) {
    DROVER_TRY(const auto found, runner(alloc_id));
    return found->dir().list(path);
}

Result<model::AllocFileInfo> NodeService::stat_file(const std::string& alloc_id, const std::string& path) {
    DROVER_TRY(const auto found, runner(alloc_id));
    return found->dir().stat(path);
}

Result<UniqueFd> NodeService::open_file(const std::string& alloc_id, const std::string& path) {
    DROVER_TRY(const auto found, runner(alloc_id));
    return found->dir().open(path);
}

Result<std::unique_ptr<ports::FrameStream>> NodeService::stream_file(const std::string& alloc_id,
                                                                     const std::string& path,
                                                                     const std::string& origin,
                                                                     int64_t offset, bool follow) {
    DROVER_TRY(const auto found, runner(alloc_id));
    return follow_file(found->dir(), path, origin, offset, follow ? &watches_ : nullptr);
}

Result<ports::NodePort::Pieces> NodeService::pack_disk(const std::string& alloc_id, const std::string& token,
                                                       bool hard_links) {
    const auto right = model::disk_token(sources_.node_secret, alloc_id);
    if (token.size() != right.size() || CRYPTO_memcmp(token.data(), right.data(), right.size()) != 0)
        return permission_denied_error();
    DROVER_TRY(const auto found, runner(alloc_id));
    if (!found->over()) return make_error(Code::Unavailable, "allocation {:?} has not ended", alloc_id);
    DROVER_TRY(auto dir, Directory::open(found->dir().path()));
    DROVER_TRY(auto names, dir.list());
    std::erase(names, "alloc");
    return agent::pack_disk(std::move(dir), disk_parts(names), hard_links);
}

Result<std::unique_ptr<ports::FrameStream>> NodeService::stream_logs(const ports::LogRequest& request) {
    if (request.type != "stdout" && request.type != "stderr") {
        return make_error(Code::InvalidArgument, "log type must be stdout or stderr, not {:?}", request.type);
    }
    // Looked up in this order, an allocation that is being collected has at least one of the two.
    const auto running = runner(request.alloc_id);
    if (const auto retained = sources_.registry->retained_logs(request.alloc_id))
        return stream_retained_logs(*retained, request);
    if (!running) return running.error();
    const auto& found = *running;
    enum class Known { Unknown, NotStarted, Started };
    DROVER_TRY(const Known known,
               ask_runner<Known>(found, [task = request.task](AllocRunner& alloc, auto answer) {
                   const auto* one = alloc.find(task);
                   if (one == nullptr) return answer(Known::Unknown);
                   answer(one->started() ? Known::Started : Known::NotStarted);
               }));
    if (known == Known::Unknown)
        return make_error(Code::InvalidArgument, "unknown task name {:?}", request.task);
    const auto name = fmt::format("{}.{}", request.task, request.type);
    // A launcher may have written why it failed.
    if (known == Known::NotStarted)
        if (const auto file = found->dir().stat("alloc/logs/" + name + ".0"); !file || file->size() == 0)
            return make_error(Code::NotFound, "task {:?} not started yet. No logs available", request.task);
    // No file: nothing was written yet, or nothing ever will be.
    if (!found->dir().stat("alloc/logs/" + name)) {
        const auto disabled = ask_runner<bool>(found, [task = request.task](AllocRunner& alloc, auto answer) {
            const auto* one = alloc.find(task);
            if (one == nullptr) return answer(false);
            one->ask_logs_disabled(answer);
        });
        if (disabled && *disabled) return no_log_entry(request);
    }
    std::function<bool()> over;
    if (request.follow) over = [found] { return found->over(); };
    return follow_logs(found->dir(), name, request.origin, request.offset,
                       request.follow ? &watches_ : nullptr, std::move(over));
}

// ---- figures

Result<model::AllocResourceUsage> NodeService::alloc_stats(const std::string& alloc_id,
                                                           const std::string& task) {
    DROVER_TRY(const auto found, runner(alloc_id));
    DROVER_TRY(const auto samples,
               ask_runner<AllocRunner::Samples>(
                   found, [task](AllocRunner& alloc, auto answer) { alloc.stats(task, std::move(answer)); }));
    using Alloc = std::shared_ptr<const model::Allocation>;
    DROVER_TRY(const Alloc given,
               ask_runner<Alloc>(found, [](AllocRunner& alloc, auto answer) { answer(alloc.alloc()); }));
    model::AllocResourceUsage usage;
    usage.set_timestamp(unix_now());
    usage.set_disk_bytes(recent_disk_bytes(found));
    usage.mutable_resource_usage()->mutable_cpu_stats();
    usage.mutable_resource_usage()->mutable_memory_stats();
    for (const auto& [name, sample] : samples) {
        auto one = to_model(sample, sources_.core_mhz);
        add_device_stats(*given, name, *one.mutable_resource_usage());
        add_usage(*usage.mutable_resource_usage(), one.resource_usage());
        (*usage.mutable_tasks())[name] = std::move(one);
    }
    return usage;
}

Result<model::AllocChecks> NodeService::alloc_checks(const std::string& alloc_id) {
    DROVER_CHECK(runner(alloc_id));
    return sources_.checks->of(alloc_id);
}

// Of the devices that the task was given.
void NodeService::add_device_stats(const model::Allocation& alloc, const std::string& task,
                                   model::ResourceUsage& usage) const {
    const auto& tasks = alloc.allocated_resources().tasks();
    const auto resources = tasks.find(task);
    if (resources == tasks.end()) return;
    std::vector<const model::AllocatedDeviceResource*> given;
    for (const auto& device : resources->second.devices()) given.push_back(&device);
    for (auto& group : sources_.devices->stats(given, alloc.id(), task))
        *usage.add_device_stats() = std::move(group);
}

Result<model::HostStats> NodeService::host_stats() {
    DROVER_TRY(auto stats, probe_.read());
    for (auto& group : sources_.devices->stats()) *stats.add_device_stats() = std::move(group);
    return stats;
}

void NodeService::add_metrics(const ports::MetricsScope& sight, cluster::MetricsResponse& out) {
    if (sources_.metrics) sources_.metrics->write(sight, out);
}

std::map<std::string, std::map<std::string, std::string>> NodeService::stats() const {
    return sources_.stats();
}

std::string NodeService::plugin_status_json() const {
    return sources_.plugins->plugin_status_json();
}

model::NodeMetaResponse NodeService::metadata() const {
    return sources_.metadata->read();
}

Status NodeService::update_metadata(const model::NodeMetaRequest& request) {
    return sources_.metadata->update(request);
}

Status NodeService::accept_volume(const std::string& volume) {
    return sources_.volumes->accept(volume);
}

Result<std::string> NodeService::identity_claims_json() {
    return sources_.credentials->claims_json();
}

Status NodeService::renew_identity() {
    return sources_.credentials->renew();
}

Status NodeService::restart_plugin(const std::string& name) {
    auto promise = std::make_shared<std::promise<Status>>();
    auto future = promise->get_future();
    sources_.plugins->restart(name, [promise](Status status) { promise->set_value(std::move(status)); });
    if (future.wait_for(kPluginRestart) != std::future_status::ready)
        return make_error(Code::DeadlineExceeded, "plugin {:?} is still starting", name);
    return future.get();
}

// ---- requests

Status NodeService::restart_alloc(const std::string& alloc_id, const std::string& task, bool all_tasks,
                                  const std::string& requester) {
    DROVER_TRY(const auto found, runner(alloc_id));
    if (!task.empty() && all_tasks) {
        return make_error(Code::InvalidArgument, "Can't restart all tasks when a task name is set");
    }
    return ask_when_connected<void>(found, [task, all_tasks, requester](AllocRunner& alloc, auto answer) {
        answer(alloc.restart(task, all_tasks, requester));
    });
}

Status NodeService::pause_task(const std::string& alloc_id, const std::string& task,
                               std::optional<bool> paused) {
    DROVER_TRY(const auto found, runner(alloc_id));
    return ask_when_connected<void>(
        found, [task, paused](AllocRunner& alloc, auto answer) { answer(alloc.pause(task, paused)); });
}

Result<std::string> NodeService::pause_state(const std::string& alloc_id, const std::string& task) {
    DROVER_TRY(const auto found, runner(alloc_id));
    return ask_when_connected<std::string>(
        found, [task](AllocRunner& alloc, auto answer) { answer(alloc.pause_state(task)); });
}

Status NodeService::signal_alloc(const std::string& alloc_id, const std::string& task,
                                 const std::string& signal, const std::string& requester) {
    DROVER_TRY(const auto found, runner(alloc_id));
    return ask_when_connected<void>(found, [task, signal, requester](AllocRunner& alloc, auto answer) {
        alloc.signal(task, signal.empty() ? "SIGKILL" : signal, std::move(answer), requester);
    });
}

Result<std::unique_ptr<ports::ExecSession>> NodeService::exec(const ports::ExecRequest& request) {
    if (sources_.disable_remote_exec)
        return make_error(Code::PermissionDenied, "exec is disabled on this node (disable_remote_exec)");
    DROVER_TRY(const auto found, runner(request.alloc_id));
    sdk::ExecRequest exec{request.command, request.tty};
    return ask_when_connected<std::unique_ptr<ports::ExecSession>>(
        found,
        [task = request.task, exec](AllocRunner& alloc, auto answer) { answer(alloc.exec(task, exec)); });
}

Result<NodeService::Reached> NodeService::reach(const std::string& alloc_id) const {
    if (sources_.disable_remote_exec)
        return make_error(Code::PermissionDenied, "exec is disabled on this node (disable_remote_exec)");
    DROVER_TRY(const auto found, runner(alloc_id));
    return ask_runner<Reached>(found, [found](AllocRunner& alloc, auto answer) {
        // Its ports may be another's by now.
        if (alloc.terminal()) return answer(Error(Code::FailedPrecondition, "the allocation has ended"));
        answer(Reached(found, alloc.alloc()));
    });
}

Result<std::unique_ptr<ports::ExecSession>> NodeService::forward_port(const ports::PortRequest& request) {
    DROVER_TRY(const auto reached, reach(request.alloc_id));
    const auto network = sources_.networks->find(request.alloc_id);
    DROVER_TRY(const auto target,
               find_port_target(*reached.second, network ? network->isolation.path : "", request.port));
    if (request.check_only) return empty_session(*sources_.io);
    return relay_port(target, *sources_.io);
}

Result<std::unique_ptr<ports::ExecSession>> NodeService::upload(const ports::UploadRequest& request) {
    DROVER_TRY(const auto reached, reach(request.alloc_id));
    std::vector<std::string> tasks;
    for (const auto& task : reached.second->allocated_resources().tasks()) tasks.push_back(task.first);
    return receive_upload(reached.first->dir().path(), tasks, request, *sources_.pool);
}

Status NodeService::collect_alloc(const std::string& alloc_id) {
    return sources_.registry->collect(alloc_id);
}

Status NodeService::collect_all() {
    sources_.registry->collect_all();
    return {};
}

Result<std::string> NodeService::image_command(std::vector<std::string> command) {
    return run_image_command(*sources_.plugins, std::move(command), kImageCommand);
}

Result<std::unique_ptr<ports::ExecSession>> NodeService::image_session(std::vector<std::string> command) {
    return stream_image_command(*sources_.plugins, std::move(command));
}

}  // namespace drover::agent
