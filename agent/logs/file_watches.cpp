// SPDX-License-Identifier: Apache-2.0
#include "agent/logs/file_watches.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kHeartbeatIntervalNs = kSecond;
constexpr uint32_t kChanges = IN_MODIFY | IN_CREATE | IN_MOVED_TO | IN_DELETE | IN_DELETE_SELF | IN_ATTRIB;

void kick(int fd) {
    const uint64_t one = 1;
    (void)!::write(fd, &one, sizeof one);
}

}  // namespace

FileWatches::~FileWatches() {
    if (!thread_.joinable()) return;
    {
        std::lock_guard lock(mutex_);
        stopping_ = true;
    }
    kick(kick_.get());
    thread_.join();
}

Status FileWatches::start() {
    if (thread_.joinable()) return {};
    kick_ = UniqueFd(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    if (!kick_) return Error::from_errno("eventfd");
    notify_ = UniqueFd(::inotify_init1(IN_CLOEXEC | IN_NONBLOCK));
    thread_ = std::thread([this] { run(); });
    return {};
}

Result<std::unique_ptr<FileWatches::Watch>> FileWatches::add(const std::string& path) {
    auto watch = std::make_unique<Watch>(*this);
    std::lock_guard lock(mutex_);
    DROVER_CHECK(start());
    if (!notify_) return watch;
    const int descriptor = ::inotify_add_watch(notify_.get(), path.c_str(), kChanges);
    if (descriptor < 0 && errno != ENOSPC) return Error::from_errno(fmt::format("watch {}", path));
    if (descriptor < 0) return watch;
    watch->descriptor_ = descriptor;
    watches_.emplace(descriptor, watch.get());
    return watch;
}

void FileWatches::run() {
    pollfd fds[2] = {{kick_.get(), POLLIN, 0}, {notify_.get(), POLLIN, 0}};
    while (true) {
        int wait_ms = -1;
        for (const auto& wake : take_heartbeats(&wait_ms)) wake();
        ::poll(fds, 2, wait_ms);
        uint64_t kicks = 0;
        (void)!::read(kick_.get(), &kicks, sizeof kicks);
        {
            std::lock_guard lock(mutex_);
            if (stopping_) return;
        }
        if (fds[1].revents != 0)
            for (const auto& wake : take_changes()) wake();
    }
}

std::vector<std::function<void()>> FileWatches::take_heartbeats(int* wait_ms) {
    std::vector<std::function<void()>> wakes;
    std::lock_guard lock(mutex_);
    const int64_t now = mono_now();
    while (!heartbeats_.empty() && heartbeats_.begin()->first <= now) {
        Watch& watch = *heartbeats_.begin()->second;
        heartbeats_.erase(heartbeats_.begin());
        watch.heartbeat_ = true;
        wakes.push_back(std::exchange(watch.wake_, nullptr));
    }
    // If no watch is waiting, poll() needs no timeout: the next wait() wakes it through kick_.
    if (!heartbeats_.empty())
        *wait_ms = static_cast<int>((heartbeats_.begin()->first - now) / kMillisecond) + 1;
    return wakes;
}

std::vector<std::function<void()>> FileWatches::take_changes() {
    std::vector<std::function<void()>> wakes;
    alignas(inotify_event) char buffer[16384];
    std::lock_guard lock(mutex_);
    const auto notify = [&](auto begin, auto end, bool listing_changed) {
        for (; begin != end; ++begin) {
            Watch& watch = *begin->second;
            watch.changed_ = true;
            watch.listing_changed_ = watch.listing_changed_ || listing_changed;
            if (!watch.wake_) continue;
            heartbeats_.erase({watch.heartbeat_at_, &watch});
            wakes.push_back(std::exchange(watch.wake_, nullptr));
        }
    };
    for (ssize_t size; (size = ::read(notify_.get(), buffer, sizeof buffer)) > 0;) {
        for (ssize_t at = 0; at < size;) {
            inotify_event event;
            std::memcpy(&event, buffer + at, sizeof event);
            at += static_cast<ssize_t>(sizeof event + event.len);
            if ((event.mask & IN_Q_OVERFLOW) != 0) {
                notify(watches_.begin(), watches_.end(), true);
                continue;
            }
            const auto [first, last] = watches_.equal_range(event.wd);
            notify(first, last, (event.mask & ~uint32_t{IN_MODIFY | IN_ATTRIB}) != 0);
            if ((event.mask & IN_IGNORED) == 0) continue;
            for (auto gone = first; gone != last; ++gone) gone->second->descriptor_ = -1;
            watches_.erase(first, last);
        }
    }
    return wakes;
}

FileWatches::Watch::~Watch() {
    std::function<void()> dropped;  // destroyed after unlocking, since it may own other watches
    std::lock_guard lock(all_.mutex_);
    dropped.swap(wake_);
    if (dropped) all_.heartbeats_.erase({heartbeat_at_, this});
    if (descriptor_ < 0) return;
    auto [at, last] = all_.watches_.equal_range(descriptor_);
    const bool alone = std::next(at) == last;
    while (at->second != this) ++at;
    all_.watches_.erase(at);
    if (alone) ::inotify_rm_watch(all_.notify_.get(), descriptor_);
}

bool FileWatches::Watch::wait(std::function<void()> wake) {
    std::lock_guard lock(all_.mutex_);
    heartbeat_ = false;
    if (std::exchange(changed_, false)) return false;
    if (wake_) all_.heartbeats_.erase({heartbeat_at_, this});
    wake_ = std::move(wake);
    heartbeat_at_ = mono_now() + kHeartbeatIntervalNs;
    const bool first = all_.heartbeats_.empty();
    all_.heartbeats_.emplace(heartbeat_at_, this);
    if (first) kick(all_.kick_.get());
    return true;
}

bool FileWatches::Watch::take_heartbeat() {
    std::lock_guard lock(all_.mutex_);
    return std::exchange(heartbeat_, false);
}

bool FileWatches::Watch::take_listing_changed() {
    std::lock_guard lock(all_.mutex_);
    return std::exchange(listing_changed_, false) || descriptor_ < 0;
}

bool FileWatches::Watch::is_watching() const {
    std::lock_guard lock(all_.mutex_);
    return descriptor_ >= 0;
}

}  // namespace drover::agent
