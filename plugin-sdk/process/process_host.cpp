// SPDX-License-Identifier: Apache-2.0
// Starting and finding tasks. The thread that watches them: process_watch.cpp.
#include <fcntl.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>

#include "base/clock.h"
#include "base/directory.h"
#include "base/escape.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/sys/open_files.h"
#include "base/sys/proc.h"
#include "plugin-sdk/process/process_impl.h"
#include "plugin-sdk/process/shim_client.h"
#include "plugin-sdk/process/spec_writer.h"

namespace drover::sdk {
namespace {

constexpr int kOrdersMax = 5;
constexpr int64_t kLaunchNs =
    70 * kSecond;  // beyond any launch_timeout_ns: the shim ends a launch that hangs

Error start_failure(const shim::Record& record) {
    if (record.error_number == 0) return Error(Code::Internal, record.message);
    Error mapped = Error::from_errno("", record.error_number);
    return Error(mapped.code(), record.message);
}

// The sampling of many tasks keeps descriptors open: this process takes what it may have, tasks get what it had.
const rlimit& open_files_before() {
    static const rlimit before = sys::raise_open_files();
    return before;
}

// v2 has processes in leaves only, and the container's group will be a leaf beside the launcher's.
bool has_launch_group(const ProcessSpec& spec, cgroup::Version version) {
    return !spec.pid_file.empty() && version == cgroup::Version::V2;
}

// Replaces a link at `path` instead of following it: a driver may have chosen a place in the allocation.
Status write_words(const std::string& path, std::string_view words) {
    const size_t name = path.rfind('/') + 1;
    DROVER_TRY(const auto dir, Directory::open(path.substr(0, name)));
    return dir.write(path.substr(name), words, {});
}

}  // namespace

ProcessHost::ProcessHost(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

ProcessHost::~ProcessHost() {
    impl_->stopping = true;
    uint64_t one = 1;
    static_cast<void>(!::write(impl_->wake.get(), &one, sizeof one));
    if (impl_->thread.joinable()) impl_->thread.join();
}

Result<std::unique_ptr<ProcessHost>> ProcessHost::open(ProcessHostOptions options) {
    auto impl = std::make_unique<Impl>();
    open_files_before();
    DROVER_CHECK(make_dirs(options.state_dir, 0700));
    impl->shim = options.shim_path;
    if (impl->shim.empty())
        if (const char* given = ::getenv("DROVER_SHIM"); given && ::access(given, X_OK) == 0)
            impl->shim = given;
    if (impl->shim.empty()) {
        DROVER_TRY(impl->shim, materialise_shim(options.state_dir));
    }
    std::vector<std::string> join_files;
    if (!options.cgroup_parent.empty() && cgroup::mounted().version != cgroup::Version::None) {
        DROVER_TRY(auto group, cgroup::Cgroup::create(options.cgroup_parent + "/shims"));
        join_files = group.join_files();
    }
    impl->shims = std::make_unique<ShimServer>(impl->shim, std::move(join_files));
    impl->options = std::move(options);
    impl->epoll.reset(::epoll_create1(EPOLL_CLOEXEC));
    impl->wake.reset(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    if (!impl->epoll || !impl->wake) return Error::from_errno("epoll");
    if (!impl->poll(impl->wake.get())) return Error::from_errno("epoll_ctl");
    Impl* raw = impl.get();
    impl->thread = std::thread([raw] { raw->run(); });
    return std::unique_ptr<ProcessHost>(new ProcessHost(std::move(impl)));
}

const std::string& ProcessHost::shim_path() const {
    return impl_->shim;
}

std::string ProcessHost::task_dir(const std::string& task_id) const {
    return join_path(impl_->options.state_dir, task_dir_name(task_id));
}

Result<std::vector<std::string>> ProcessHost::list() const {
    DROVER_TRY(auto names, list_dir(impl_->options.state_dir));
    std::vector<std::string> ids;
    for (const std::string& name : names) {
        if (name.front() == '.') continue;
        auto summary =
            read_spec_summary(join_path(join_path(impl_->options.state_dir, name), shim::kTaskFile));
        if (summary && !summary->task_id.empty())
            ids.push_back(summary->task_id);
        else if (auto id = percent_decode(name))  // task_dir_name() of an id that is not very long
            ids.push_back(*id);
    }
    return ids;
}

Result<std::shared_ptr<ProcessTask::Impl>> ProcessHost::Impl::make_task(const std::string& id,
                                                                        const std::string& dir) {
    auto task = std::make_shared<ProcessTask::Impl>();
    task->id = id;
    task->dir = dir;
    task->host = this;
    task->dir_fd.reset(::open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW));
    if (!task->dir_fd) return Error::from_errno(fmt::format("open the task directory {}", dir));
    return task;
}

Status ProcessHost::Impl::place(const ProcessSpec& spec, std::optional<cgroup::Cgroup>* task_group,
                                std::string* task_bytes) {
    SpecPlaces places;
    if (!spec.cgroup.empty()) {
        const auto& layout = cgroup::mounted();
        DROVER_TRY(auto group, cgroup::Cgroup::open(spec.cgroup, layout, spec.cgroup_overrides));
        auto member = group;
        if (has_launch_group(spec, group.version())) {
            DROVER_TRY(member, cgroup::Cgroup::open(spec.cgroup + "/launch"));
        }
        if (!spec.memory_limit_cgroup.empty()) {
            DROVER_TRY(auto limited, cgroup::Cgroup::open(spec.memory_limit_cgroup));
            if (spec.memory_limit_bytes != 0)
                places.memory_limits = limited.memory_limit_files(spec.memory_limit_bytes);
            if (spec.late_pids_max != 0)
                places.memory_limits.emplace_back(limited.dir("pids") + "/pids.max",
                                                  std::to_string(spec.late_pids_max));
        }
        places.task_cgroup2 = member.unified_dir();
        if (group.version() == cgroup::Version::V1) places.task_join = member.join_files(&spec.limits);
        places.kill_freezer = group.freezer_dir();
        places.kill_cgroup2 = group.unified_dir();
        places.oom_files.push_back(group.oom_file());
        for (const std::string& path : spec.oom_cgroups) {
            DROVER_TRY(auto below, cgroup::Cgroup::open(path));
            if (group.version() == cgroup::Version::V1) places.oom_files.push_back(below.oom_file());
        }
        std::erase(places.oom_files, std::string());
        *task_group = group;
    }
    ProcessSpec complete = spec;
    const bool has_open_files = std::any_of(spec.rlimits.begin(), spec.rlimits.end(),
                                            [](const ProcessRlimit& r) { return r.resource == RLIMIT_NOFILE; });
    if (const rlimit& before = open_files_before(); !has_open_files)
        complete.rlimits.push_back({RLIMIT_NOFILE, before.rlim_cur, before.rlim_max});
    DROVER_TRY(*task_bytes, encode_task(complete, places));
    return {};
}

// An order that was lost with the server is given again: nothing has come of it when the lock is free and no record is
// there.
Result<shim::Record> ProcessHost::Impl::run_shim(ProcessTask::Impl& task, int64_t timeout_ns) {
    for (int tries = 1;; ++tries) {
        DROVER_TRY(auto started, shims->start(shim::Verb::Run, task.dir));
        task.connection = std::move(started.socket);
        auto record = await_record(task.connection.get(), timeout_ns);
        if (record || record.error().code() != Code::Unavailable || tries == kOrdersMax || !shims->died(started.server))
            return record;
        if (!lock_task_dir(task.dir_fd.get(), kSecond) || read_record(task.dir_fd.get())) return record;
    }
}

Result<std::shared_ptr<ProcessTask>> ProcessHost::start(const ProcessSpec& spec) {
    const std::string dir = task_dir(spec.task_id);
    std::string bytes;
    std::optional<cgroup::Cgroup> group;
    DROVER_CHECK(impl_->place(spec, &group, &bytes));
    std::string words;
    if (!spec.words_file.empty()) {
        DROVER_TRY(words, encode_words(spec));
    }
    DROVER_CHECK(make_dirs(dir, 0700));
    DROVER_TRY(auto task, impl_->make_task(spec.task_id, dir));
    task->group = group;
    auto file = lock_task_dir(task->dir_fd.get(), 0);
    if (!file)
        return make_error(Code::AlreadyExists, "task {} is being started by another process: {}", spec.task_id,
                          file.error().message());
    if (read_record(task->dir_fd.get()))
        return make_error(Code::AlreadyExists, "task {} has been started before ({} has a record of it)", spec.task_id,
                          dir);

    auto undo = [&]() {
        if (!task->group) {  // without one only this file tells of a process that has begun
            if (auto begun = read_record(task->dir_fd.get())) {
                const UniqueFd pidfd(sys::pidfd_open_checked(begun->pid, begun->start_ticks));
                if (pidfd) ::kill(-begun->pid, SIGKILL);  // it leads a group of its own
            }
        }
        // Were we killed after the next line, our successor would tell of a task that ran and got a SIGKILL.
        forget_records(task->dir_fd.get());
        if (task->group) {
            static_cast<void>(task->group->kill_tree(10 * kSecond));
            if (Status removed = task->group->remove(10 * kSecond); !removed)
                log::warn("process", "cannot remove a cgroup",
                          {{"task", spec.task_id}, {"error", removed.error().message()}});
        }
        auto locked = lock_task_dir(task->dir_fd.get(), 5 * kSecond);
        if (locked) static_cast<void>(clear_task_dir(dir));
    };
    // The intent, group and all, is in the directory before anything exists that would have to be found
    // again.
    Status ready = [&]() -> Status {
        {
            const UniqueFd locked = std::move(*file);
            struct stat st {};  // a file that was cut to nothing goes to disk as soon as it is closed: not each new one
            if (::fstat(locked.get(), &st) != 0 || (st.st_size > 0 && ::ftruncate(locked.get(), 0) != 0))
                return Error::from_errno(fmt::format("truncate a file in {}", dir));
            if (!words.empty()) DROVER_CHECK(write_words(spec.words_file, words));
            DROVER_CHECK(write_all(locked.get(), bytes).context(dir));  // cut short: nothing was made for it yet
        }
        if (!task->group) return {};
        DROVER_TRY(auto made, cgroup::Cgroup::create(spec.cgroup, spec.limits, cgroup::mounted(),
                                                     spec.cgroup_overrides));
        if (!has_launch_group(spec, made.version())) return {};
        DROVER_TRY(auto launch, cgroup::Cgroup::create(spec.cgroup + "/launch"));
        static_cast<void>(launch);
        return {};
    }();
    if (!ready) {
        undo();
        return std::move(ready).error();
    }
    auto record = impl_->run_shim(*task, spec.launch_timeout_ns + kShimAnswerNs);
    if (record && record->phase == shim::Phase::Running) {
        task->status = to_status(*record);
        task->pidfd.reset(sys::pidfd_open_checked(record->pid, record->start_ticks));
        impl_->watch(task);
        return std::shared_ptr<ProcessTask>(new ProcessTask(task));
    }
    if (auto fd = connect_shim(task->dir_fd.get()); fd)
        static_cast<void>(send_request(fd->get(), shim::FrameType::Forget, nullptr, 0, shim::kStarterId));
    undo();
    if (record) return start_failure(*record);
    return std::move(record)
        .error()
        .context(fmt::format("start task {}", spec.task_id))
        .with_retry(Retry::Yes);
}

Status ProcessHost::Impl::clear_unstarted(ProcessTask::Impl* task) {
    // Under the lock: a shim on its way here finds nothing to start when we are done.
    auto locked = lock_task_dir(task->dir_fd.get(), 0);
    if (!locked || read_record(task->dir_fd.get()))
        return make_error(Code::Unavailable, "task {} is still being started", task->id)
            .with_retry(Retry::Yes);
    if (task->group) {
        DROVER_CHECK(task->group->kill_tree(10 * kSecond));
        DROVER_CHECK(task->group->remove(10 * kSecond));
    }
    return clear_task_dir(task->dir);
}

Result<std::shared_ptr<ProcessTask>> ProcessHost::recover(const std::string& task_id, InLaunch in_launch) {
    const std::string dir = task_dir(task_id);
    DROVER_TRY(auto task, impl_->make_task(task_id, dir));
    // What earlier builds left: to take it for a task that never started would let its processes run unseen.
    if (path_exists(join_path(dir, "spec")))
        return make_error(
            Code::FailedPrecondition,
            "{} was written by an earlier build of the plugin, and only that build can recover the task",
            dir);
    auto summary = read_spec_summary(join_path(dir, shim::kTaskFile));
    if (summary && !summary->cgroup.empty()) {
        auto group = cgroup::Cgroup::open(summary->cgroup, cgroup::mounted(), summary->cgroup_overrides);
        if (group) task->group = *group;
    }
    const int dir_fd = task->dir_fd.get();
    auto done = [&](const shim::Record& record) {
        impl_->sync_end(*task);  // our predecessor was told, and may have died before it did
        task->status = to_status(record);
        return std::shared_ptr<ProcessTask>(new ProcessTask(task));
    };
    auto started = read_record(dir_fd);
    for (int64_t deadline = mono_now() + 5 * kSecond; !started && started.error().code() == Code::NotFound &&
                                                      shim_alive(dir_fd) && mono_now() < deadline;) {
        sys::nap_ms(5);  // our predecessor died while its shim was starting: it will say soon
        started = read_record(dir_fd);
    }
    if (!started && started.error().code() == Code::NotFound) {
        DROVER_CHECK(impl_->clear_unstarted(task.get()));
        return make_error(Code::NotFound, "task {} was never started", task_id);
    }
    if (!started) return std::move(started).error();
    // A record is whole or fails its checksum: of whichever boot, it is true.
    if (started->phase >= shim::Phase::Exited) {
        impl_->end_what_is_left(*task);
        return done(*started);
    }
    if (!summary) {  // a crash of the machine may leave files without all of their content
        shim::Record record = *started;
        record.phase = shim::Phase::Lost;
        record.finished_ns = unix_now();
        std::strcpy(record.message, "the task directory is damaged, exit status unknown");
        return done(record);
    }

    std::optional<shim::Record> now;
    if (auto fd = connect_shim(dir_fd);
        fd && send_request(fd->get(), shim::FrameType::Status, nullptr, 0, shim::kStarterId))
        if (auto reply = await_reply(fd->get(), shim::kStarterId, 5 * kSecond)) now = *reply;
    if (auto record = read_end(dir_fd)) return done(*record);  // it ended while we asked
    // One that lives and is slow keeps its task: what it wrote is true, and the watch goes on asking it.
    if (!now && shim_alive(dir_fd)) now = read_record(dir_fd).value_or(*started);
    if (!now) {
        UniqueFd pidfd(sys::pidfd_open_checked(started->pid, started->start_ticks));
        DROVER_TRY(auto adopting, impl_->shims->start(shim::Verb::Adopt, dir, pidfd.get()));
        DROVER_TRY(now, await_record(adopting.socket.get(), kShimAnswerNs));
        // Refusals are not records of the task: the truth is asked for again.
        if (now->phase == shim::Phase::StartFailed) {
            if (auto record = read_end(dir_fd)) return done(*record);
            return make_error(Code::Unavailable, "take over task {}: {}", task_id, now->message)
                .with_retry(Retry::Yes);
        }
    }
    // The pid would be the launcher's, which is about to go.
    for (int64_t deadline = mono_now() + kLaunchNs;
         now->phase == shim::Phase::Launching && in_launch == InLaunch::Await;) {
        if (mono_now() >= deadline || !shim_alive(dir_fd))
            return make_error(Code::Unavailable, "task {} is still being started", task_id)
                .with_retry(Retry::Yes);
        sys::nap_ms(5);
        if (auto record = read_record(dir_fd)) now = *record;
    }
    if (now->phase >= shim::Phase::Exited) return done(*now);
    task->status = to_status(*now);
    task->pidfd.reset(sys::pidfd_open_checked(now->pid, now->start_ticks));
    impl_->watch(task);
    return std::shared_ptr<ProcessTask>(new ProcessTask(task));
}

}  // namespace drover::sdk
