// SPDX-License-Identifier: Apache-2.0
// The one thread that watches all tasks of a ProcessHost: hears of their ends, gets another shim where one was killed.
#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>

#include "base/clock.h"
#include "base/log.h"
#include "plugin-sdk/process/process_impl.h"
#include "plugin-sdk/process/shim_client.h"

namespace drover::sdk {
namespace {

constexpr int64_t kRestNs = 20 * kMillisecond;  // before another shim, were they to die at once, again and again

}  // namespace

bool ProcessHost::Impl::poll(int fd) {
    epoll_event event{};
    event.events = EPOLLIN;
    event.data.fd = fd;
    return ::epoll_ctl(epoll.get(), EPOLL_CTL_ADD, fd, &event) == 0;
}

// A process that is being started has a copy of each descriptor until it becomes the shim: only that it was taken out
// ends the reports of one that is closed here. They would come without a pause.
void ProcessHost::Impl::close_connection(ProcessTask::Impl& task) {
    ::epoll_ctl(epoll.get(), EPOLL_CTL_DEL, task.connection.get(), nullptr);
    task.connection.reset();
}

void ProcessHost::Impl::watch(std::shared_ptr<ProcessTask::Impl> task) {
    {
        std::lock_guard lock(mutex);
        const bool polled = task->connection && poll(task->connection.get());
        if (!polled) task->connection.reset();
        added.push_back(std::move(task));
        if (polled) return;  // the thread looks here when it hears of the connection
    }
    uint64_t one = 1;
    static_cast<void>(!::write(wake.get(), &one, sizeof one));
}

void ProcessHost::Impl::take_added() {
    std::lock_guard lock(mutex);
    for (auto& task : added) {
        if (task->connection) {
            task->next_adopt_ns = mono_now() + kRestNs;
            connected[task->connection.get()] = std::move(task);
        } else {
            retrying.push_back(std::move(task));
        }
    }
    added.clear();
}

void ProcessHost::Impl::run() {
    while (!stopping) {
        take_added();
        const int64_t now = mono_now();
        std::erase_if(retrying, [&](const auto& task) { return now >= task->retry_at_ns && attempt(task); });
        sync_next(now);
        epoll_event events[64];
        int n = ::epoll_wait(epoll.get(), events, 64, poll_timeout_ms());
        for (int i = 0; i < n; ++i) {
            if (events[i].data.fd == wake.get()) {
                uint64_t count;
                static_cast<void>(!::read(wake.get(), &count, sizeof count));
            } else {
                read_connection(events[i].data.fd);
            }
        }
    }
}

int ProcessHost::Impl::poll_timeout_ms() const {
    int64_t next = unsynced.empty() ? INT64_MAX : unsynced.front().sync_at_ns;
    for (const auto& task : retrying) next = std::min(next, task->retry_at_ns);
    if (next == INT64_MAX) return -1;
    const int64_t left = next - mono_now();
    return left <= 0 ? 0 : static_cast<int>(left / kMillisecond + 1);
}

void ProcessHost::Impl::sync_later(const std::shared_ptr<ProcessTask::Impl>& task) {
    unsynced.push_back({task, mono_now() + kSecond});
}

void ProcessHost::Impl::sync_end(const ProcessTask::Impl& task) {
    if (Status synced = sync_records(task.dir_fd.get()); !synced)
        log::warn("process", "cannot sync the exit record to disk",
                  {{"task", task.id}, {"error", synced.error().message()}});
}

// One at a time: a disk can be slow, and other tasks end meanwhile.
void ProcessHost::Impl::sync_next(int64_t now) {
    while (!unsynced.empty() && unsynced.front().task.expired()) unsynced.pop_front();
    if (unsynced.empty() || now < unsynced.front().sync_at_ns) return;
    if (auto task = unsynced.front().task.lock()) sync_end(*task);
    unsynced.pop_front();
}

void ProcessHost::Impl::read_connection(int fd) {
    auto found = connected.find(fd);
    if (found == connected.end()) {
        take_added();
        found = connected.find(fd);
    }
    if (found == connected.end()) return;
    auto task = found->second;
    char buffer[2 * sizeof(shim::Record)];
    ssize_t n = ::recv(fd, buffer, sizeof buffer, MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (n <= 0) return lose_connection(fd);
    task->received.append(buffer, static_cast<size_t>(n));
    shim::FrameHeader header;
    const char* payload = nullptr;
    shim::Parse parse = shim::parse_frame(task->received.data(), task->received.size(), &header, &payload);
    if (parse == shim::Parse::NeedMore) return;
    shim::Record record;
    if (parse == shim::Parse::Bad || header.bytes != sizeof record) return lose_connection(fd);
    std::memcpy(&record, payload, sizeof record);
    if (header.type != shim::FrameType::State || !shim::record_ok(record) ||
        record.phase < shim::Phase::Exited)
        return lose_connection(fd);
    connected.erase(fd);
    close_connection(*task);
    sync_later(task);
    task->finish(record);
}

void ProcessHost::Impl::lose_connection(int fd) {
    auto node = connected.extract(fd);
    auto task = std::move(node.mapped());
    close_connection(*task);
    task->received.clear();
    task->retry_backoff.reset();
    if (!attempt(task)) retrying.push_back(std::move(task));
}

// A shim that was killed between the exit record and the end of the tree: its successor finds only that left to do.
void ProcessHost::Impl::end_what_is_left(const ProcessTask::Impl& task) {
    if (!task.group || shim_alive(task.dir_fd.get()) || task.group->procs().value_or(std::vector<pid_t>()).empty())
        return;
    log::warn("process", "the shim exited before the task's remaining processes, starting another",
              {{"task", task.id}});
    if (auto spawned = shims->start(shim::Verb::Adopt, task.dir); !spawned)
        log::error("process", "cannot start a shim", {{"task", task.id}, {"error", spawned.error().message()}});
}

bool ProcessHost::Impl::attempt(const std::shared_ptr<ProcessTask::Impl>& task) {
    if (task->ended()) {  // whoever stopped it was told
        sync_later(task);
        return true;
    }
    if (auto record = read_end(task->dir_fd.get())) {
        end_what_is_left(*task);
        sync_later(task);
        task->finish(*record);
        return true;
    }
    auto fd = connect_shim(task->dir_fd.get());
    if (fd && send_request(fd->get(), shim::FrameType::Wait, nullptr, 0, shim::kStarterId)) {
        if (poll(fd->get())) {
            connected[fd->get()] = task;
            task->connection = std::move(*fd);
            task->adopt_backoff.reset();
            task->next_adopt_ns = mono_now() + kRestNs;
            return true;
        }
    }
    const int64_t now = mono_now();
    if (now >= task->next_adopt_ns && !shim_alive(task->dir_fd.get())) {
        // The directory is gone: it was destroyed by someone else. Nothing can be learned any more.
        struct stat st {};
        if (::fstatat(task->dir_fd.get(), shim::kTaskFile, &st, AT_SYMLINK_NOFOLLOW) != 0 &&
            errno == ENOENT) {
            shim::Record record{};
            record.phase = shim::Phase::Lost;
            record.finished_ns = unix_now();
            std::strcpy(record.message, "the task's directory was removed");
            task->finish(record);
            return true;
        }
        log::warn("process", "the shim is gone, starting another",
                  {{"task", task->id}, {"pid", task->status.pid}});
        auto spawned = shims->start(shim::Verb::Adopt, task->dir, task->pidfd.get());
        if (!spawned)
            log::error("process", "cannot start a shim",
                       {{"task", task->id}, {"error", spawned.error().message()}});
        task->next_adopt_ns = now + task->adopt_backoff.next();
        task->retry_backoff.reset();
    }
    task->retry_at_ns = now + task->retry_backoff.next();
    return false;
}

}  // namespace drover::sdk
