// SPDX-License-Identifier: Apache-2.0
#include "drover/remote_driver.h"

#include <stdexcept>

#include "drover/signals.h"
#include "plugin-sdk/process/remote_table.h"

namespace drover::sdk {

RemoteDriver::RemoteDriver() : table_(std::make_unique<Table>(*this)) {}

RemoteDriver::~RemoteDriver() {
    stop_remote_calls();
}

void RemoteDriver::stop_remote_calls() {
    table_->shut_down();
}

Result<std::string> RemoteDriver::find(const std::string& task_id) {
    table_->lacks_find = true;
    return task_not_found(task_id);
}

Result<std::string> RemoteDriver::read_log(const std::string& /*remote_id*/, RemoteLog /*log*/,
                                           uint64_t /*offset*/) {
    return Error(Code::Unimplemented, "the driver does not read logs");
}

void RemoteDriver::configure(const std::string& state_dir) {
    const std::lock_guard lock(table_->mutex);
    table_->configured_dir = state_dir;
}

std::string RemoteDriver::state_dir() const {
    const std::lock_guard lock(table_->mutex);
    if (!table_->configured_dir.empty()) return table_->configured_dir;
    // The leading dot avoids a clash with other drivers' task directories.
    if (!context().task_state_dir.empty()) return context().task_state_dir + "/." + name();
    return "/var/lib/drover-plugins/" + name();
}

RemoteTask RemoteDriver::current_task() {
    if (!Table::current) throw std::logic_error("current_task() was called outside a call for a remote task");
    return RemoteTask(*Table::current);
}

Result<RemoteTask> RemoteDriver::remote_task(const std::string& task_id) const {
    DROVER_TRY(auto task, table_->attached(task_id));
    return RemoteTask(std::move(task));
}

std::vector<RemoteTask> RemoteDriver::remote_tasks() const {
    return table_->all_attached();
}

Result<StartedTask> RemoteDriver::start_task(const TaskConfig& config) {
    return table_->start(config);
}

Status RemoteDriver::recover_task(const TaskHandle& handle) {
    return table_->recover(handle.config);
}

Status RemoteDriver::wait_task(const std::string& task_id, ExitCallback done) {
    DROVER_TRY(const auto task, table_->attached(task_id));
    task->on_exit(std::move(done));
    return {};
}

Status RemoteDriver::stop_task(const std::string& task_id, int64_t timeout_ns,
                               const std::string& signal_name) {
    const auto task = table_->attached(task_id);
    return task ? table_->stop(*task, timeout_ns, signal_name.empty() ? "SIGINT" : signal_name) : Status();
}

Status RemoteDriver::signal_task(const std::string& task_id, const std::string& name) {
    DROVER_TRY(const auto task, table_->attached(task_id));
    DROVER_CHECK(parse_signal(name));
    static_cast<void>(table_->look(task));  // if this fails, the signal may still arrive
    if (task->ended()) return make_error(Code::FailedPrecondition, "task {} has ended", task_id);
    return table_->signal(task, name);
}

Status RemoteDriver::destroy_task(const std::string& task_id, Force force) {
    return table_->destroy(task_id, force);
}

Result<TaskStatus> RemoteDriver::inspect_task(const std::string& task_id) {
    DROVER_TRY(const auto task, table_->attached(task_id));
    const auto record = task->record();
    TaskStatus status;
    status.id = record.task_id;
    status.name = record.task_name;
    status.state = record.ended() ? TaskState::Exited : TaskState::Running;
    status.started_unix_ns = record.started_unix_ns;
    status.completed_unix_ns = record.completed_unix_ns;
    status.exit = record.exit();
    status.exit.error.clear();
    status.network = record.network;
    return status;
}

Result<std::vector<std::string>> RemoteDriver::stored_task_ids() {
    return table_->stored_ids();
}

}  // namespace drover::sdk
