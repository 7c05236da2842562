// SPDX-License-Identifier: Apache-2.0
#include "drivers/docker/docker_adopted.h"

#include "adopt/logs.h"
#include "adopt/process.h"
#include "base/clock.h"
#include "base/files.h"

namespace drover::drivers {
namespace {

constexpr const char* kAdoptedFile = "/adopted";
// How far Nomad's logger may have lagged behind the container. A repeated line is better than a lost one.
constexpr int64_t kLoggerLagNs = kSecond;

}  // namespace

Status save_adopted(const std::string& task_dir, const std::string& driver_state) {
    if (path_exists(task_dir + kAdoptedFile)) return {};
    DROVER_CHECK(make_dirs(task_dir, 0700));
    return write_file_durable(task_dir + kAdoptedFile, driver_state);
}

std::optional<migrate::AdoptedTask> load_adopted(const std::string& task_dir) {
    const auto bytes = read_file(task_dir + kAdoptedFile, 1 << 20);
    migrate::AdoptedTask task;
    if (!bytes || !task.ParseFromString(*bytes)) return std::nullopt;
    return task;
}

std::optional<int64_t> collect_logs_since(const std::string& task_dir) {
    const auto task = load_adopted(task_dir);
    if (!task) return 0;
    if (migrate::process_runs(task->docker_logger())) return std::nullopt;
    return std::max<int64_t>(0, migrate::last_output_ns(*task) - kLoggerLagNs);
}

}  // namespace drover::drivers
