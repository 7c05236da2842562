// SPDX-License-Identifier: Apache-2.0
#include "migrate/node/teardown.h"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <future>
#include <thread>

#include "adopt/process.h"
#include "agent/alloc/hooks/factories.h"
#include "agent/cgroup_parent.h"
#include "agent/common/client_config.h"
#include "agent/common/failpoint.h"
#include "agent/host/plugin_host.h"
#include "agent/host/record.h"
#include "agent/logs/logd_client.h"
#include "agent/network/alloc_network.h"
#include "agent/task/adopted.h"
#include "agent/task/task_scope.h"
#include "agent/task/task_spec.h"
#include "model/status.h"

namespace drover::migrate {
namespace {

// Calls `start` with a callback, and returns what the callback receives.
template <class Start>
Status await_status(const Start& start) {
    const auto result = std::make_shared<std::promise<Status>>();
    auto future = result->get_future();
    start([result](Status status) { result->set_value(std::move(status)); });
    return future.get();
}

// Nomad cannot recover a task without its executor, and would start a second one.
bool has_lost_executor(const client::TaskRecord& record) {
    if (record.handle().version() != kAdoptedHandleVersion) return false;
    const auto task = parse_adopted_task(record.handle().driver_state());
    return task && process_runs(task->process()) && !process_runs(task->executor());
}

Status stop_own_task(agent::PluginHost& host, const agentconfig::Client& client,
                     const model::Allocation& alloc, const std::string& name,
                     const client::TaskRecord& record, bool force) {
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    const auto* task = group ? model::find_task(*group, name) : nullptr;
    if (!task) return Error(Code::DataLoss, "its job has no such task");
    DROVER_TRY(const auto driver, host.driver(task->driver()));
    const auto& id = record.task_id();
    sdk::TaskHandle handle;
    handle.config.id = id;
    handle.config.name = name;
    handle.config.alloc_id = alloc.id();
    handle.config.alloc_dir = join_path(client.alloc_dir(), alloc.id());
    handle.version = record.handle().version();
    handle.state = sdk::TaskState::Running;
    handle.driver_state = record.handle().driver_state();
    auto recovered = await_status([&](auto done) { driver->recover_task(handle, done); });
    if (!recovered && agent::plugin_lost(recovered.error())) return recovered;
    if (!recovered && recovered.error().code() != Code::NotFound && record.phase() == client::RUNNING &&
        !force)
        return make_error(recovered.error().code(), "{}; make sure that the task has ended, and pass -force",
                          recovered.error().message());
    const auto spec = agent::make_task_spec(alloc, *group, *task, client.max_kill_timeout());
    // If the graceful stop fails, the forced destroy decides.
    static_cast<void>(await_status(
        [&](auto done) { driver->stop_task(id, spec.kill_timeout_ns, spec.kill_signal, done); }));
    agent::failpoint("migrate_step");
    auto destroyed =
        await_status([&](auto done) { driver->destroy_task(id, agent::Driver::Destroy::Force, done); });
    if (!destroyed && destroyed.error().code() != Code::NotFound) return destroyed;
    return agent::remove_task_scopes(client.cgroup_parent(), alloc.id(), {name});
}

Status stop_own_workloads(agent::PluginHost& host, const agentconfig::Client& client,
                          const agent::Store::Contents& state, bool force,
                          std::vector<std::string>& stopped) {
    for (const auto& [id, stored] : state.allocs) {
        for (const auto& [name, record] : stored.tasks) {
            if (!has_own_instance(*record) && !has_lost_executor(*record)) continue;
            DROVER_CHECK(stop_own_task(host, client, stored.alloc->alloc(), name, *record, force)
                             .context("stop task " + record->task_id()));
            stopped.push_back(record->task_id());
        }
    }
    DROVER_TRY(const auto boot_id, agent::current_boot_id());
    const agent::AllocNetworks networks(client, boot_id);
    const auto find_driver = [&](const std::string& name) { return host.driver(name); };
    for (const auto& id : networks.all()) {
        if (networks.is_adopted(id)) continue;
        const auto remove = [&](auto done) { agent::remove_alloc_network(networks, find_driver, id, done); };
        DROVER_CHECK(await_status(remove).context("remove the network of allocation " + id));
    }
    return {};
}

Status stop_logd(const agentconfig::Client& client) {
    DROVER_TRY(const auto logd,
               agent::LogdClient::open({.state_dir = client.state_dir() + "/logd",
                                        .binary = agent::bundled_plugin_dir_of_this_binary() +
                                                  "/../../../libexec/drover/drover-logd",
                                        .cgroup = ""}));
    if (logd->keeper_pid() != 0)
        for (const auto& stream : logd->streams()) static_cast<void>(logd->flush(stream.id, 2 * kSecond));
    return logd->shutdown();
}

}  // namespace

bool has_own_instance(const client::TaskRecord& record) {
    return record.phase() >= client::STARTING && record.phase() <= client::EXITED &&
           !record.task_id().empty() && !agent::is_adopted(record);
}

Result<std::vector<std::string>> stop_own_processes(const agentconfig::AgentConfig& config,
                                                    const ReturnOptions& request,
                                                    const agent::Store::Contents& state) {
    std::vector<std::string> stopped;
    auto client = config.client();
    if (!path_exists(agent::task_state_dir(client))) return stopped;  // no agent has run
    agent::prepare_cgroup_parent(client);
    agent::PluginHostOptions options;
    options.state_dir = client.state_dir();
    options.plugin_dir = path_exists(config.plugin_dir()) ? config.plugin_dir() : "";
    options.blocks = request.plugins;
    options.driver_allowlist = agent::list_option(client, "driver.allowlist");
    options.driver_denylist = agent::list_option(client, "driver.denylist");
    options.cgroup_parent = client.cgroup_parent();

    boost::asio::io_context io;
    const auto work = boost::asio::make_work_guard(io);
    std::thread thread([&] { io.run(); });
    const auto host = agent::PluginHost::start(std::move(options), io);
    const auto status = [&]() -> Status {
        if (!host) return host.error();
        // The host can shut down only the plugins that it has found again.
        DROVER_CHECK(await_status([&](auto done) { (*host)->when_settled(kMinute, [done] { done({}); }); }));
        return stop_own_workloads(**host, client, state, request.force, stopped);
    }();
    if (host) (*host)->stop(status ? agent::StopKind::Node : agent::StopKind::Orderly);
    io.stop();
    thread.join();
    DROVER_CHECK(status);
    agent::failpoint("migrate_step");
    DROVER_CHECK(stop_logd(client));
    agent::remove_cgroup_parent(client);
    return stopped;
}

}  // namespace drover::migrate
