// SPDX-License-Identifier: Apache-2.0
// One FIFO for each of the task's outputs, in the client's state directory, out of the task's sight, held and drained
// by drover-logd before the driver opens it. The same FIFO serves every start of the task.
//
// Some drivers of other SDKs take only the last part of the path that they are told, and look for it among the
// allocation's logs. There the FIFO has another name for them, made anew for each start. Tasks can write there: nothing
// of ours ever opens that name, and no driver is told it.
#include <unistd.h>

#include "agent/logs/logd_client.h"
#include "agent/task/hooks/adoption_hook.h"
#include "agent/task/hooks/hook.h"
#include "base/files.h"
#include "base/log.h"

namespace drover::agent {
namespace {

constexpr int64_t kMaxFilesDefault = 10;
constexpr int64_t kMaxFileMbDefault = 10;

LogStream make_stream(const TaskContext& context, const char* which) {
    const auto& config = context.task->log_config();
    LogStream stream;
    stream.id = context.stream_id(which);
    stream.fifo = context.fifo(which);
    stream.dir = context.dir.logs();
    stream.name = fmt::format("{}.{}", context.task->name(), which);
    stream.max_files = static_cast<uint32_t>(config.has_max_files() ? config.max_files() : kMaxFilesDefault);
    stream.max_file_bytes =
        static_cast<uint64_t>(config.has_max_file_size_mb() ? config.max_file_size_mb() : kMaxFileMbDefault)
        << 20;
    if (context.config.isolation != Isolation::Restricted) return stream;
    // Logs that fill the disk before they rotate would block their tasks for good.
    const auto disk = static_cast<uint64_t>(context.group->ephemeral_disk().size_mb()) << 20;
    const uint64_t share =
        std::max<uint64_t>(disk / 10 * 9 / (2 * static_cast<uint64_t>(context.group->tasks_size())), 4096);
    stream.max_file_bytes = std::clamp<uint64_t>(stream.max_file_bytes, 1, share);
    stream.max_files =
        static_cast<uint32_t>(std::min<uint64_t>(stream.max_files, share / stream.max_file_bytes));
    return stream;
}

// Beside the allocation's folder, because making that costs a short task more than both of its FIFOs. Those
// that an earlier version has made are in it.
std::string own_fifo(const std::string& fifo_dir, const std::string& task, const char* which) {
    auto path = fmt::format("{}/{}.{}", fifo_dir, task, which);
    if (!path_exists(path)) path[fifo_dir.size()] = '.';  // trusted path: client state
    return path;
}

// The last part of the path for such drivers: among the logs, "<task>.<which>" is the newest file.
std::string shared_name(const std::string& task, const char* which) {
    return fmt::format(".{}.{}.fifo", task, which);
}

// Another name of the FIFO, in place of whatever has that name.
Status link_fifo(const TaskContext& context, const char* which, const std::string& dir) {
    DROVER_TRY(const auto into, Directory::open(dir));
    const std::string name = shared_name(context.task->name(), which), fifo = context.fifo(which);
    const size_t begin = fifo.rfind('/') + 1;
    DROVER_TRY(const auto fifos, Directory::open(fifo.substr(0, begin)));
    DROVER_CHECK(into.remove(name));
    return fifos.hard_link(fifo.substr(begin), into, name);
}

// Creates the first log files, which sidecars open before the task has written anything. A failure is
// harmless, because logd creates a missing file for the first output.
void create_empty_logs(const TaskContext& context) {
    const auto logs = context.dir.open_logs();
    if (!logs) return;
    for (const char* which : {"stdout", "stderr"}) {
        const auto newest = fmt::format("{}.{}", context.task->name(), which);  // logd's link
        if (!logs->exists(newest)) static_cast<void>(logs->create(newest + ".0", {.mode = 0644}));
    }
}

}  // namespace

bool TaskContext::logs_disabled() const {
    return task->log_config().disabled() || capabilities.disable_log_collection;
}

std::string TaskContext::stream_id(const char* which) const {
    return fmt::format("{}/{}/{}", alloc->id(), task->name(), which);
}

std::string TaskContext::fifo(const char* which) const {
    return own_fifo(fifo_dir, task->name(), which);
}

std::string TaskContext::output_path(const char* which) const {
    if (logs_disabled()) return "/dev/null";
    return capabilities.self_contained ? fifo(which) : join_path(fifo_dir, shared_name(task->name(), which));
}

Status add_log_streams(const TaskContext& context, LogCollector& logs) {
    const auto out = make_stream(context, "stdout");
    DROVER_CHECK(make_dirs(out.fifo.substr(0, out.fifo.rfind('/')), 0700));  // trusted path: client state
    DROVER_CHECK(logs.add({out, make_stream(context, "stderr")}));
    if (context.capabilities.self_contained) return {};
    DROVER_CHECK(make_dirs(context.fifo_dir, 0700));  // trusted path: client state
    for (const char* which : {"stdout", "stderr"}) DROVER_CHECK(link_fifo(context, which, context.fifo_dir));
    return {};
}

Status logs_hook(TaskContext& context, LogCollector& logs) {
    if (context.logs_disabled()) return {};
    create_empty_logs(context);
    DROVER_CHECK(add_log_streams(context, logs));
    if (context.capabilities.self_contained) return {};
    for (const char* which : {"stdout", "stderr"}) {
        if (auto made = link_fifo(context, which, context.dir.logs()); !made)  // an alloc_dir on another disk, say
            log::warn(kTaskLog,
                      "cannot link a log FIFO into the allocation directory; the driver may not find it",
                      {{"alloc_id", context.alloc->id()}, {"error", made.error().message()}});
    }
    return {};
}

void remove_fifos(const std::string& fifo_dir, const std::string& task) {
    for (const char* which : {"stdout", "stderr"}) {
        ::unlink(own_fifo(fifo_dir, task, which).c_str());                // trusted path: client state
        ::unlink(join_path(fifo_dir, shared_name(task, which)).c_str());  // trusted path: client state
    }
}

}  // namespace drover::agent
