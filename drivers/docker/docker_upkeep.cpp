// SPDX-License-Identifier: Apache-2.0
// What happens by itself: containers end, images and containers are cleaned up.
#include <sys/stat.h>

#include <csignal>
#include <set>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "drivers/container/container_spec.h"
#include "drivers/docker/docker_adopted.h"
#include "drivers/docker/docker_driver.h"

namespace drover::drivers {
namespace {

// How long an exit waits for the end of its log. A reader that has gone must not hold it for ever.
constexpr int64_t kDrainNs = 10 * kSecond;
constexpr int64_t kStateSettleNs = 2 * kSecond;  // between a die event and the state that follows
// The daemon reports a late OOM kill after it has cleaned up the container, which can take seconds. So the
// wait starts when the exit is seen. The limit, which counts from the exit, keeps the waits for many
// containers from adding up.
constexpr int64_t kLateOomWaitNs = kSecond;
constexpr int64_t kLateOomLimitNs = 10 * kSecond;
constexpr int64_t kNomadCheckNs = kMinute;
constexpr const char* kNomadAdvice =
    "set gc { dangling_containers { enabled = false } } in Nomad's docker plugin";

std::string removed_externally(const std::string& container) {
    return fmt::format("container {:.12} was removed from outside drover; if Nomad uses this daemon, {}",
                       container, kNomadAdvice);
}

}  // namespace

void DockerDriver::tell(const std::string& task_id, const std::string& alloc_id, const std::string& task_name,
                        const std::string& message, const StringMap& annotations) const {
    if (!context().emit_event) return;
    context().emit_event({.task_id = task_id,
                          .alloc_id = alloc_id,
                          .task_name = task_name,
                          .timestamp_unix_ns = unix_now(),
                          .message = message,
                          .annotations = annotations});
}

void DockerDriver::look(Core& core, const TaskPtr& task) {
    if (task->container_ended()) return;
    const bool first = task->container().id.empty();
    std::optional<ContainerInfo> info;
    if (first) {
        auto found = find_container(core, task->record.task_id);
        if (!found) return;
        info = std::move(*found);
    } else {
        auto found = core.engine->inspect(task->container().id);
        if (!found && found.error().code() != Code::NotFound) return;
        if (found) info = std::move(*found);
    }
    if (!info) {
        return set_ended(
            core, task,
            {.exit_code = -1,
             .signal = 0,
             .oom_killed = false,
             .error = "the task's exit status is unknown: its " + removed_externally(task->container().id)},
            unix_now());
    }
    task->seen(*info);
    if (first) follow(core, task);
    if (info->running || info->status == "paused" || info->status == "restarting") return;
    if (info->started_ns == 0)  // the machine, say, went down between the two calls
        return set_ended(core, task,
                         {.exit_code = -1,
                          .signal = 0,
                          .oom_killed = false,
                          .error = fmt::format("its container {} was created but never started", info->id)},
                         unix_now());
    sdk::ExitResult result = exit_of(*info);
    // The daemon marks a container as OOM-killed only if containerd has reported that before the exit.
    if (result.signal == SIGKILL && !result.oom_killed && info->finished_ns != 0) {
        const int64_t until_ns = std::min(unix_now() + kLateOomWaitNs, info->finished_ns + kLateOomLimitNs);
        result.oom_killed = core.engine->was_oom_killed(info->id, until_ns).value_or(false);
    }
    if (info->status == "removing" && result.exit_code != 0) result.error = removed_externally(info->id);
    set_ended(core, task, std::move(result), info->finished_ns ? info->finished_ns : unix_now());
}

void DockerDriver::set_ended(Core& core, const TaskPtr& task, sdk::ExitResult result, int64_t finished_ns) {
    if (!task->ended(std::move(result), finished_ns)) return;
    // Whoever adopts the task may not have come to this yet; finish() would take a log that nobody reads for written.
    if (!task->container().id.empty()) follow(core, task);
    {
        std::lock_guard lock(mutex_);
        exits_due_[task->record.task_id] = mono_now() + kDrainNs;
    }
    core.logs.finish(task->record.task_id, [task] { task->publish(); });
    core.watch->poke_chores();
}

void DockerDriver::on_event(Core& core, const std::string& id, const std::string& action) {
    auto found = find(id);
    if (!found)
        for (const TaskPtr& adopted : all_tasks())
            if (adopted->container().id == id) found = adopted;
    if (!found) return;
    const TaskPtr& task = *found;
    if (action == "oom") {
        task->note_oom();
        return;
    }
    // The event may come a moment before the state.
    for (const int64_t deadline = mono_now() + kStateSettleNs; mono_now() < deadline; ::usleep(20'000)) {
        look(core, task);
        if (task->container_ended()) return;
    }
}

int64_t DockerDriver::chores(Core& core) {
    const DockerPluginConfig plugin = config();
    int64_t next = http::kForever;
    std::vector<TaskPtr> overdue;
    {
        std::lock_guard lock(mutex_);
        for (auto it = exits_due_.begin(); it != exits_due_.end();) {
            auto task = tasks_.find(it->first);
            const bool told = task == tasks_.end() || task->second->exit();
            if (!told && it->second <= mono_now()) overdue.push_back(task->second);
            if (told || it->second <= mono_now()) {
                it = exits_due_.erase(it);
            } else {
                next = std::min(next, it->second);
                ++it;
            }
        }
    }
    for (const TaskPtr& task : overdue) {
        log::warn(name(), "the end of a task's log has not been written yet",
                  {{"task", task->record.task_id}});
        task->publish();
    }
    for (const TaskPtr& task : all_tasks()) {
        if (!task->logged_by_nomad || task->container_ended()) continue;
        follow(core, task);  // takes over if Nomad's logger has died
        next = std::min(next, mono_now() + kSecond);
    }
    next = std::min(next, core.images.collect(plugin));
    if (mono_now() >= core.nomad_check_at) warn_of_nomad(core);
    next = std::min(next, core.nomad_check_at);
    const DockerDangling dangling = plugin.dangling();
    if (!dangling.enabled) return next;
    if (mono_now() >= core.dangling_at) {
        remove_dangling(core, dangling);
        core.dangling_at = mono_now() + dangling.period.count();
    }
    return std::min(next, core.dangling_at);
}

// Nomad removes unknown containers that have its allocation label. Ours need that label for log shippers.
void DockerDriver::warn_of_nomad(Core& core) {
    core.nomad_check_at = mono_now() + kNomadCheckNs;
    for (const std::string& entry : list_dir(core.root + "/tasks").value_or(std::vector<std::string>()))
        if (load_adopted(core.root + "/tasks/" + entry)) migrated_ = true;  // it may not be recovered yet
    if (migrated_) return;
    const auto containers = core.engine->list({kAllocLabel});
    if (!containers) return;
    for (const ContainerSummary& container : *containers) {
        if (container.labels.contains(kOwnerLabel)) continue;
        log::warn(name(), "Nomad uses this Docker daemon, and by default removes drover's containers",
                  {{"container", container.id}, {"advice", kNomadAdvice}});
        core.nomad_check_at = http::kForever;  // once is enough
        return;
    }
}

// Ours by their label, known to nobody: a start that was cut off and never asked for again. A host that comes
// back has the grace to recover its tasks first.
void DockerDriver::remove_dangling(Core& core, const DockerDangling& how) {
    auto containers = core.engine->list({std::string(kOwnerLabel) + "=" + core.owner});
    if (!containers) return;
    const bool kept = !config().collection().container;  // what has ended is left for people to look at
    std::set<std::string> there;
    const int64_t youngest = (unix_now() - how.creation_grace.count()) / kSecond;
    for (const ContainerSummary& container : *containers) {
        auto label = container.labels.find(kTaskLabel);
        if (label == container.labels.end()) {
            if (container.created_unix_s <= youngest) remove_dangling_network(core, container, how);
            continue;
        }
        there.insert(core.task_dir(label->second));
        if (knows(label->second) || container.created_unix_s > youngest) continue;
        if (kept && (container.state == "exited" || container.state == "dead")) continue;
        log::warn(name(), how.dry_run ? "dangling container found" : "removing a dangling container",
                  {{"container", container.id}, {"task", label->second}});
        if (how.dry_run) continue;
        if (container.state != "created") keep_volumes(core, core.task_dir(label->second), container.volumes);
        if (!core.engine->remove(container.id)) continue;
        there.erase(core.task_dir(label->second));
    }
    if (how.dry_run) return;
    {
        std::lock_guard lock(mutex_);
        for (const std::string& id : starting_) there.insert(core.task_dir(id));
        for (const auto& [id, task] : tasks_) there.insert(task->dir);
    }
    for (const std::string& entry : list_dir(core.root + "/tasks").value_or(std::vector<std::string>())) {
        const std::string dir = core.root + "/tasks/" + entry;
        struct stat info {};
        if (there.count(dir) || ::stat(dir.c_str(), &info) != 0 || info.st_mtime > youngest) continue;
        if (!remove_new_volumes(core, dir)) continue;
        if (Status removed = remove_task_dir(dir); !removed)
            log::warn(name(), "cannot clean up", {{"directory", dir}, {"error", removed.error().message()}});
    }
}

}  // namespace drover::drivers
