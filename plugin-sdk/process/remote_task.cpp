// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/remote_task.h"

#include <unistd.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "drover/config.h"
#include "drover/process_task.h"
#include "plugin-sdk/process/annotations.h"

namespace drover::sdk {
namespace detail {
namespace {

constexpr uint64_t kRecordBytesMax = 1 << 20;
constexpr size_t kRecordPrefixChars = 100;  // task_dir_name() preserves at least this much of a long ID

const Schema<RemoteRecord>& record_schema() {
    static const auto network = Schema<DriverNetwork>()
                                    .optional("port_map", &DriverNetwork::port_map)
                                    .optional("address", &DriverNetwork::address)
                                    .optional("auto_advertise", &DriverNetwork::auto_advertise);
    static const auto schema = Schema<RemoteRecord>()
                                   .required("task_id", &RemoteRecord::task_id)
                                   .optional("task_name", &RemoteRecord::task_name)
                                   .optional("remote_id", &RemoteRecord::remote_id)
                                   .optional("started_unix_ns", &RemoteRecord::started_unix_ns)
                                   .optional("completed_unix_ns", &RemoteRecord::completed_unix_ns)
                                   .optional("exit_code", &RemoteRecord::exit_code)
                                   .optional("signal", &RemoteRecord::signal)
                                   .optional("oom_killed", &RemoteRecord::oom_killed)
                                   .optional("error", &RemoteRecord::error)
                                   .optional("owner", &RemoteRecord::owner)
                                   .optional("stdout_path", &RemoteRecord::stdout_path)
                                   .optional("stderr_path", &RemoteRecord::stderr_path)
                                   .optional("driver_data", &RemoteRecord::driver_data)
                                   .block("network", &RemoteRecord::network, network)
                                   .optional("unwanted", &RemoteRecord::unwanted);
    return schema;
}

// Returns nullopt if the file does not exist. Never returns NotFound, which would mean a missing task.
Result<std::optional<RemoteRecord>> read_remote_record(const std::string& path) {
    const auto bytes = read_file(path, kRecordBytesMax);
    if (!bytes && bytes.error().code() == Code::NotFound) return std::optional<RemoteRecord>();
    if (!bytes) return Error(bytes.error()).with_retry(Retry::Yes);
    DROVER_TRY(RemoteRecord record, record_schema().decode(*bytes).context(path));
    return std::optional(std::move(record));
}

}  // namespace

std::string RemoteRecord::encode() const {
    return record_schema().encode(*this);
}

Result<std::optional<RemoteRecord>> load_remote_record(const std::string& dir, const std::string& task_id) {
    return read_remote_record(join_path(dir, task_dir_name(task_id)));
}

Result<std::vector<RemoteRecord>> load_remote_records(const std::string& dir, const std::string& id_prefix) {
    std::vector<RemoteRecord> records;
    const auto names = list_dir(dir);
    if (!names && names.error().code() == Code::NotFound) return records;
    if (!names) return names.error();
    const std::string name_prefix = task_dir_name(id_prefix).substr(0, kRecordPrefixChars);
    for (const std::string& name : *names) {
        if (name.starts_with('.') || !name.starts_with(name_prefix)) continue;
        auto record = read_remote_record(join_path(dir, name)).value_or(std::nullopt);
        // The name differs if this is the temporary file of a write.
        if (record && task_dir_name(record->task_id) == name && record->task_id.starts_with(id_prefix))
            records.push_back(std::move(*record));
    }
    return records;
}

RemoteTaskState::RemoteTaskState(const std::string& dir, RemoteRecord record,
                                 std::function<void(TaskEvent)> emit_event)
    : logs(join_path(dir, "." + task_dir_name(record.task_id) + ".offsets")),
      id_(record.task_id),
      dir_(dir),
      file_(join_path(dir, task_dir_name(id_))),
      emit_event_(std::move(emit_event)),
      record_(std::move(record)) {}

RemoteRecord RemoteTaskState::record() const {
    const std::lock_guard lock(mutex);
    return record_;
}

bool RemoteTaskState::ended() const {
    const std::lock_guard lock(mutex);
    return record_.ended();
}

void RemoteTaskState::emit(std::string message, StringMap annotations) const {
    TaskEvent event;
    event.task_id = id_;
    event.message = std::move(message);
    event.annotations = std::move(annotations);
    if (emit_event_) emit_event_(std::move(event));
}

void RemoteTaskState::emit_reachability() const {
    emit(unreachable.empty() ? "Task is reachable again"
                             : "Task is unreachable, and may still be running: " + unreachable,
         {{kUnreachableAnnotation, unreachable}});
}

Status RemoteTaskState::update(const std::function<void(RemoteRecord&)>& change, OnError on_error) {
    const std::lock_guard ordered(file_mutex_);
    if (erased_) return task_not_found(id_);
    RemoteRecord changed_record = record();
    change(changed_record);
    const std::string bytes = changed_record.encode();
    const Status saved = [&]() -> Status {
        if (bytes.size() > kRecordBytesMax)
            return make_error(Code::ResourceExhausted, "the task's record has {} bytes, and the limit is {}",
                              bytes.size(), kRecordBytesMax);
        DROVER_CHECK(make_dirs(dir_, 0700));
        return write_file_durable(file_, bytes);
    }();
    if (!saved && on_error == OnError::Discard) return saved;
    const std::lock_guard lock(mutex);
    record_ = std::move(changed_record);
    changed.notify_all();
    return saved;
}

Status RemoteTaskState::erase() {
    logs.erase();
    const std::lock_guard ordered(file_mutex_);
    if (::unlink(file_.c_str()) != 0 && errno != ENOENT) return Error::from_errno(file_);
    erased_ = true;
    return {};
}

void RemoteTaskState::finish(const ExitResult& exit) {
    constexpr size_t kErrorBytesMax = 4096;
    if (ended()) return;
    const Status saved = update(
        [&](RemoteRecord& record) {
            if (record.ended()) return;
            record.completed_unix_ns = unix_now();
            record.exit_code = exit.exit_code;
            record.signal = exit.signal;
            record.oom_killed = exit.oom_killed;
            record.error = exit.error.substr(0, kErrorBytesMax);
        },
        OnError::Apply);
    if (!saved && saved.error().code() != Code::NotFound)  // a destroy may have overtaken this call
        log::warn("remote", "cannot store a task's exit result",
                  {{"task", id_}, {"error", saved.error().message()}});
    std::unique_lock lock(mutex);
    const auto waiting = std::exchange(waiting_, {});
    const ExitResult stored = record_.exit();
    lock.unlock();
    for (const ExitCallback& done : waiting) done(stored);
}

void RemoteTaskState::on_exit(ExitCallback done) {
    std::unique_lock lock(mutex);
    if (!record_.ended()) return waiting_.push_back(std::move(done));
    const ExitResult exit = record_.exit();
    lock.unlock();
    done(exit);
}

bool RemoteTaskState::wait(int64_t timeout_ns, const std::function<bool(const RemoteRecord&)>& done) {
    std::unique_lock lock(mutex);
    return changed.wait_until(lock, current_call().stop, steady_after(timeout_ns),
                              [&] { return done(record_); });
}

bool RemoteTaskState::wait_for_exit(int64_t timeout_ns) {
    return wait(timeout_ns, &RemoteRecord::ended);
}

}  // namespace detail

const std::string& RemoteTask::id() const {
    return state_->id();
}

std::string RemoteTask::remote_id() const {
    return state_->record().remote_id;
}

std::string RemoteTask::state() const {
    return state_->record().driver_data;
}

Status RemoteTask::set_state(std::string bytes) const {
    constexpr size_t kStateBytesMax = 256 << 10;
    if (bytes.size() > kStateBytesMax)
        return make_error(Code::InvalidArgument, "set_state: expected at most {} bytes, found {}",
                          kStateBytesMax, bytes.size());
    return state_->update([&](detail::RemoteRecord& record) { record.driver_data = std::move(bytes); },
                          detail::RemoteTaskState::OnError::Discard);
}

Status RemoteTask::set_network(DriverNetwork network) const {
    return state_->update([&](detail::RemoteRecord& record) { record.network = std::move(network); },
                          detail::RemoteTaskState::OnError::Discard);
}

void RemoteTask::emit(std::string message) const {
    state_->emit(std::move(message));
}

void RemoteTask::report_exit(ExitResult exit) const {
    const std::lock_guard lock(state_->mutex);
    if (state_->reported_exit) return;
    state_->reported_exit = std::move(exit);
    if (state_->on_reported_exit) state_->on_reported_exit();
}

}  // namespace drover::sdk
