// SPDX-License-Identifier: Apache-2.0
// Implements TestHost, the public part of Bench.
#include <filesystem>

#include "drover/testing.h"
#include "plugin-sdk/testing/bench.h"
#include "plugin-sdk/testing/device_calls.h"

namespace drover::sdk::testing {

TestHost::TestHost(std::unique_ptr<Bench> bench) : bench_(std::move(bench)) {}

TestHost::~TestHost() {
    // Only a plugin can remove what its tasks have created elsewhere.
    if (bench_->has_tasks()) (void)bench_->plugin();
}

Result<std::unique_ptr<TestHost>> TestHost::launch(const std::string& executable, Value::Map config) {
    SuiteOptions options;
    std::error_code error;
    options.binary = std::filesystem::canonical(executable, error);
    if (error) return Error::from_errno(executable, error.value());
    if (!config.empty()) options.config.plugin = plain_config(std::move(config));
    DROVER_TRY(auto bench, Bench::create(options));
    bench->set_config(options.config);
    std::unique_ptr<TestHost> host(new TestHost(std::move(bench)));
    DROVER_CHECK(host->relaunch());
    return host;
}

void TestHost::kill() {
    bench_->drop();
}

Status TestHost::relaunch() {
    auto plugin = bench_->relaunch_after_kill();
    if (plugin) return {};
    const std::string said = bench_->last_words();
    return make_error(plugin.error().code(), "{}{}", plugin.error().message(),
                      said.empty() ? "" : "; the plugin's stderr: " + said);
}

std::string TestHost::take_plugin_stderr() {
    return bench_->take_stderr();
}

Result<TaskConfig> TestHost::make_task(Value::Map config) {
    DROVER_CHECK(bench_->running());
    SuiteTask task;
    task.config = plain_config(std::move(config));
    return bench_->make_task(task);
}

Result<Fingerprint> TestHost::fingerprint() {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return plugin->fingerprint();
}

Result<StartedTask> TestHost::start_task(const TaskConfig& task) {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return plugin->start_task(task);
}

Status TestHost::recover_task(const TaskHandle& handle) {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return plugin->recover_task(handle);
}

Result<ExitResult> TestHost::wait_task(const std::string& task_id, int64_t timeout_ns) {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    const auto wait = plugin->begin_wait(task_id, timeout_ns);
    // Drains the FIFOs, so that a task with much output can exit.
    eventually([&] { return bench_->printed(task_id), wait->answered(); }, timeout_ns);
    return wait->result();
}

Status TestHost::stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return plugin->stop_task(task_id, timeout_ns, signal);
}

Status TestHost::destroy_task(const std::string& task_id) {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return plugin->destroy_task(task_id, true);
}

Result<TaskStatus> TestHost::inspect_task(const std::string& task_id) {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return plugin->inspect_task(task_id);
}

Result<std::vector<std::string>> TestHost::list_tasks() {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return plugin->list_tasks();
}

std::string TestHost::task_stdout(const std::string& task_id) {
    return bench_->printed(task_id);
}

std::string TestHost::task_stderr(const std::string& task_id) {
    return bench_->printed_to_stderr(task_id);
}

Result<std::vector<DeviceGroup>> TestHost::devices() {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return DeviceFingerprint(plugin->channel()).next();
}

Status TestHost::prepare_devices(const DeviceClaim& claim) {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return prepare(plugin->channel(), claim);
}

Result<DeviceReservation> TestHost::reserve(const std::vector<std::string>& device_ids) {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return testing::reserve(plugin->channel(), device_ids);
}

Status TestHost::release_devices(const DeviceClaim& claim) {
    DROVER_TRY(PluginProcess * plugin, bench_->running());
    return release(plugin->channel(), claim);
}

}  // namespace drover::sdk::testing
