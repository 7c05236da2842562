// SPDX-License-Identifier: Apache-2.0
// Reports a failed start. A launcher's stderr goes to the task's log, so only the agent can add its reason.
#include <fcntl.h>
#include <unistd.h>

#include <boost/asio/thread_pool.hpp>

#include "agent/logs/logd_client.h"
#include "agent/task/task_runner.h"
#include "base/clock.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

// Returns "" if nothing was written since the given time.
Result<std::string> last_stderr_line(const AllocDir& dir, const std::string& task, int64_t since_ns) {
    constexpr uint64_t kLineBytesMax = 400;
    constexpr int64_t kTimestampLagNs = 20 * kMillisecond;  // files get their times from a coarse clock
    const std::string prefix = task + ".stderr.";
    DROVER_TRY(const auto logs, dir.open_logs());
    DROVER_TRY(const auto names, logs.list());
    uint64_t newest = 0;
    for (const auto& name : names)
        if (name.starts_with(prefix))
            newest = std::max(newest, parse_uint(name.substr(prefix.size())).value_or(0));
    DROVER_TRY(const auto file, logs.find(prefix + std::to_string(newest)));
    DROVER_TRY(const auto fd, file.open(O_RDONLY));
    std::string tail(std::min(file.size, kLineBytesMax), '\0');
    if (file.modified_ns + kTimestampLagNs < since_ns ||
        ::pread(fd.get(), tail.data(), tail.size(), static_cast<off_t>(file.size - tail.size())) !=
            std::ssize(tail))
        return std::string();
    const std::string_view text = trim(tail);
    return valid_utf8(std::string(text.substr(text.rfind('\n') + 1)));
}

}  // namespace

void TaskRunner::start_failed(const Error& error) {
    const bool down = plugin_down(error);
    task_event::StartFailed failed{error.message(), down ? Retry::Yes : error.retry(), !down};
    // The shim's words, in every release of the SDK.
    if (failed.error.find(" exited with code ") == std::string::npos) return input(failed);
    auto report =
        on_strand([id = record().task_id()](TaskRunner& self, const task_event::StartFailed& event) {
            if (self.record().task_id() == id) self.input(event);
        });
    run_on(deps_.end_pool, [failed, report, logs = &deps_.logs, task = name_, since_ns = awaited_since_ns_,
                            id = alloc_->id(), root = deps_.client.alloc_dir()]() mutable {
        static_cast<void>(logs->flush(fmt::format("{}/{}/stderr", id, task), kSecond));
        const auto line = last_stderr_line(AllocDir(root, id), task, since_ns).value_or("");
        if (failed.error.find(line) == std::string::npos) failed.error += ": " + line;
        report(failed);
    });
}

}  // namespace drover::agent
