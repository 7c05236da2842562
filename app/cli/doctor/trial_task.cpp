// SPDX-License-Identifier: Apache-2.0
#include "cli/doctor/trial_task.h"

#include <sys/stat.h>
#include <sys/statvfs.h>

#include <filesystem>
#include <future>

#include "agent/common/client_config.h"
#include "cli/plugin/run/local_task.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::cli::doctor {
namespace {

template <class T, class Call>
Result<T> await_driver(const Call& call) {
    const auto promise = std::make_shared<std::promise<Result<T>>>();
    auto future = promise->get_future();
    call([promise](Result<T> result) { promise->set_value(std::move(result)); });
    if (future.wait_for(std::chrono::minutes(1)) == std::future_status::ready) return future.get();
    return Error(Code::DeadlineExceeded, "the driver did not respond within a minute");
}

Status run_to_exit(agent::Driver& driver, const sdk::TaskConfig& config) {
    DROVER_CHECK(await_driver<sdk::StartedTask>([&](auto done) { driver.start_task(config, done); }));
    std::unique_ptr<agent::OpenCall> waiting;
    DROVER_TRY(const auto exit, await_driver<sdk::ExitResult>(
                                    [&](auto done) { waiting = driver.wait_task(config.id, done); }));
    if (!exit.error.empty()) return Error(Code::Unknown, exit.error);
    if (exit.exit_code == 0 && exit.signal == 0) return {};
    return make_error(Code::Unknown, "it exited with code {} and signal {}", exit.exit_code, exit.signal);
}

Result<std::string> prepare_and_run(agent::Driver& driver, agent::TaskContext& task, const Trial& trial) {
    DROVER_CHECK(prepare_task(task));
    auto& config = task.config;
    config.stdout_path = task.fifo_dir + "/stdout";
    config.stderr_path = task.fifo_dir + "/stderr";
    for (const auto& path : {config.stdout_path, config.stderr_path}) DROVER_CHECK(write_file(path, ""));
    DROVER_CHECK(trial.prepare(task));
    const std::shared_ptr<const model::MapValue> block(task.alloc, &task.task->config());
    const auto no_variables = [] { return std::map<std::string, std::string>(); };
    DROVER_TRY(config.msgpack_driver_config, await_driver<std::string>([&](auto done) {
                   driver.decode_config(block, no_variables, done);
               }));
    const Status ran = run_to_exit(driver, config);
    const Status destroyed = await_driver<void>(
        [&](auto done) { driver.destroy_task(config.id, agent::Driver::Destroy::Force, done); });
    std::string output(
        trim(read_file(config.stdout_path).value_or("") + read_file(config.stderr_path).value_or("")));
    if (!ran) return Error(ran.error().code(), ran.error().message() + (output.empty() ? "" : ": " + output));
    DROVER_CHECK(destroyed);
    return output;
}

}  // namespace

std::string nearest_existing_alloc_dir(const Host& host) {
    auto client = host.config.client();
    agent::complete_directories(client, host.config.data_dir());
    std::filesystem::path dir = client.alloc_dir();
    while (dir.has_relative_path() && !path_exists(dir)) dir = dir.parent_path();
    return dir;
}

std::string noexec_mount(const std::string& path) {
    std::error_code ignored;
    std::string mount;
    for (auto dir = std::filesystem::canonical(path, ignored); !dir.empty(); dir = dir.parent_path()) {
        struct statvfs info {};
        if (::statvfs(dir.c_str(), &info) != 0 || (info.f_flag & ST_NOEXEC) == 0) break;
        mount = dir;
        if (!dir.has_relative_path()) break;
    }
    return mount;
}

Trial script_trial() {
    return {R"({"command": "trial"})", 64, [](agent::TaskContext& task) -> Status {
                const auto script = task.config.task_dir() + "/local/trial";
                DROVER_CHECK(write_file(script, "#!/bin/sh\n"));
                return ::chmod(script.c_str(), 0755) == 0 ? Status() : Error::from_errno(script);
            }};
}

Result<std::string> run_trial_task(const Host& host, agent::Driver& driver, const std::string& state_dir,
                                   const std::string& cgroup_parent, const Trial& trial) {
    model::Job job;
    DROVER_CHECK(model::json::decode(
        fmt::format(R"({{"ID": "doctor", "TaskGroups": [{{"Name": "trial", "Tasks": [{{"Name": "trial",
            "Config": {}, "Resources": {{"CPU": 100, "MemoryMB": {}}}}}]}}]}})",
                    trial.config, trial.memory_mb),
        job));
    job.mutable_task_groups(0)->mutable_tasks(0)->set_driver(driver.name());
    DROVER_TRY(auto capabilities,
               await_driver<sdk::Capabilities>([&](auto done) { driver.capabilities(done); }));
    std::string dir = join_path(nearest_existing_alloc_dir(host), "drover-doctor.XXXXXX");
    if (::mkdtemp(dir.data()) == nullptr) return Error::from_errno("create a directory like " + dir);
    auto client = host.config.client();
    client.set_state_dir(state_dir);
    client.set_alloc_dir(dir + "/alloc");
    client.set_alloc_mounts_dir(dir + "/alloc_mounts");
    client.set_cgroup_parent(cgroup_parent);
    auto task = place_task(job, {}, std::make_shared<model::Node>(), client, std::move(capabilities));
    auto ran = prepare_and_run(driver, task, trial);
    DROVER_CHECK(task.dir.destroy());
    DROVER_CHECK(remove_tree(dir));
    return ran;
}

}  // namespace drover::cli::doctor
