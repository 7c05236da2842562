// SPDX-License-Identifier: Apache-2.0
#include "agent/logs/logd_client.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <array>
#include <atomic>
#include <mutex>
#include <set>
#include <thread>

#include "agent/logs/log_stream.h"
#include "agent/logs/stream_table.h"
#include "base/clock.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/launch.h"
#include "base/log.h"
#include "base/sys/logd_wire.h"
#include "base/sys/unix_socket.h"
#include "cgroup/services.h"

namespace drover::agent {
namespace {

constexpr int64_t kRestartNs = 10 * kSecond;  // how long a call waits for logd to come back
constexpr int64_t kAnswerNs = 10 * kSecond;
constexpr size_t kIdleMax = 4;  // connections kept for each of the two

}  // namespace

struct LogdClient::Impl {
    LogdOptions options;
    UniqueFd dir_fd;
    UniqueFd wake;
    std::atomic<bool> closing{false};
    std::atomic<bool> stopped{false};  // by shutdown(): nobody starts it again
    std::mutex start_mutex;
    std::mutex remove_mutex;
    std::mutex mutex;  // of `callback` and `full`
    std::function<void(const LogEvent&)> callback;
    std::map<std::string, LogEvent> full;
    std::thread thread;
    uint32_t next_id = 1;
    std::mutex id_mutex;
    std::mutex idle_mutex;
    std::map<std::string, std::vector<UniqueFd>> idle;  // by socket
    StreamTable table;

    bool lock_held(const char* name) const {
        UniqueFd fd(::openat(dir_fd.get(), name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
        return fd && ::flock(fd.get(), LOCK_SH | LOCK_NB) != 0;
    }
    Result<UniqueFd> connect(const char* name) const {
        UniqueFd fd(sys::connect_at(dir_fd.get(), name));
        if (fd) return fd;
        return make_error(Code::Unavailable, "connect to logd ({}): {}", name, std::strerror(errno));
    }
    // Connections that have answered wait here for the next request: a task makes about ten.
    UniqueFd take_idle(const std::string& name) {
        std::lock_guard lock(idle_mutex);
        auto& list = idle[name];
        if (list.empty()) return {};
        UniqueFd fd = std::move(list.back());
        list.pop_back();
        return fd;
    }
    void put_idle(const std::string& name, UniqueFd fd) {
        std::lock_guard lock(idle_mutex);
        if (idle[name].size() < kIdleMax) idle[name].push_back(std::move(fd));
    }
    static Status send(int fd, const logd::RequestFrame& frame) {
        if (::send(fd, &frame, sizeof frame, MSG_NOSIGNAL) == static_cast<ssize_t>(sizeof frame)) return {};
        return make_error(Code::Unavailable, "send to logd: {}", std::strerror(errno));
    }
    static Result<logd::Reply> receive(int fd, int64_t deadline) {
        logd::Reply reply{};
        for (size_t got = 0; got < sizeof reply;) {
            const int64_t left = deadline - mono_now();
            pollfd item{fd, POLLIN, 0};
            if (left <= 0 || ::poll(&item, 1, static_cast<int>(left / kMillisecond + 1)) == 0)
                return make_error(Code::DeadlineExceeded, "logd did not respond in time");
            ssize_t n = ::recv(fd, reinterpret_cast<char*>(&reply) + got, sizeof reply - got, 0);
            if (n < 0 && errno == EINTR) continue;
            if (n <= 0) return make_error(Code::Unavailable, "logd closed the connection");
            got += static_cast<size_t>(n);
        }
        if (reply.magic != logd::kFrameMagic)
            return make_error(Code::DataLoss, "logd sent a malformed response");
        return reply;
    }
    using Keys = std::array<uint32_t, 2>;
    static constexpr Keys kNone{logd::kNoKey, logd::kNoKey};
    logd::RequestFrame frame(logd::Request type, const Keys& keys = kNone, uint32_t argument = 0) {
        std::lock_guard lock(id_mutex);
        return {logd::kFrameMagic, logd::kWireVersion, type, next_id++, argument, {keys[0], keys[1]}};
    }

    // One request to one of the two, waiting for it to come back when it has just been killed. Requests may be repeated
    // without harm, so a connection that breaks is simply tried again.
    Result<logd::Reply> ask(const char* name, logd::Request type, const Keys& keys = kNone,
                            int64_t answer_ns = kAnswerNs, uint32_t argument = 0) {
        const int64_t deadline = mono_now() + kRestartNs + answer_ns;
        for (;;) {
            const logd::RequestFrame request = frame(type, keys, argument);
            UniqueFd fd = take_idle(name);
            const bool used_before = fd.valid();
            if (!fd)
                if (auto made = connect(name)) fd = std::move(*made);
            if (fd && send(fd.get(), request)) {
                auto reply = receive(fd.get(), mono_now() + answer_ns + kSecond);
                if (reply && reply->id != request.id)  // what an earlier user of the connection did not wait for
                    reply = make_error(Code::Unavailable, "logd responded to a different request");
                if (reply) put_idle(name, std::move(fd));
                if (reply || reply.error().code() != Code::Unavailable) return reply;
            }
            if (used_before) continue;  // perhaps only that connection is dead
            if (mono_now() > deadline || stopped)
                return make_error(Code::Unavailable, "logd is not responding ({})", name);
            if (Status running = ensure_running(); !running) return std::move(running).error();
            sys::nap_ms(2);
        }
    }

    // About any number of streams, to both.
    Status ask_both(logd::Request type, const std::vector<uint32_t>& keys) {
        for (const char* name : {logd::kWorkerSocket, logd::kKeeperSocket}) {
            for (size_t i = 0; i < keys.size(); i += 2) {
                DROVER_TRY(const logd::Reply reply,
                           ask(name, type, {keys[i], i + 1 < keys.size() ? keys[i + 1] : logd::kNoKey}));
                if (reply.error_number == 0) continue;
                const auto slot = table.find(reply.key);
                return Error::from_errno(fmt::format("logd: log stream {}", slot ? slot->stream.id : "?"),
                                         reply.error_number);
            }
        }
        return {};
    }

    Status ensure_running();
    Status spawn();
    void monitor();
    void take_event(const logd::Reply& reply);
    void end_others(const std::set<uint32_t>& waiting);
};

Status LogdClient::Impl::spawn() {
    std::vector<std::string> words{"drover-logd", "keeper", options.state_dir};
    if (!options.cgroup.empty() && cgroup::mounted().version != cgroup::Version::None) {
        DROVER_TRY(auto group, cgroup::make_service_group(options.cgroup));
        for (std::string& file : group.join_files()) words.push_back(std::move(file));
    }
    const std::vector<std::string> environment;
    DROVER_TRY(const Launched first,
               launch({.argv = std::move(words), .file = options.binary, .environment = &environment}));
    // The first process only forks the one that stays and belongs to init.
    while (::waitpid(first.pid, nullptr, 0) < 0 && errno == EINTR) {
    }
    return {};
}

Status LogdClient::Impl::ensure_running() {
    std::lock_guard lock(start_mutex);
    if (stopped) return make_error(Code::Unavailable, "logd was shut down");
    int64_t spawned_at = 0;
    for (const int64_t deadline = mono_now() + kRestartNs; mono_now() < deadline; sys::nap_ms(2)) {
        if (auto fd = connect(logd::kKeeperSocket)) return {};
        // Once spawn() returns a keeper answers, unless it was killed or could not start: then another, after a pause.
        if (mono_now() < spawned_at + 100 * kMillisecond || lock_held(logd::kKeeperLock)) continue;
        DROVER_CHECK(spawn());
        spawned_at = mono_now();
    }
    return make_error(Code::Unavailable, "{} was started but is not responding; see {}", options.binary,
                      join_path(options.state_dir, logd::kNoteFile));
}

void LogdClient::Impl::take_event(const logd::Reply& reply) {
    const auto slot = table.find(reply.key);
    if (!slot) return;  // removed meanwhile
    LogEvent event{slot->stream.id, reply.full != 0, reply.error_number, std::string(reply.message)};
    std::function<void(const LogEvent&)> call;
    {
        std::lock_guard lock(mutex);
        // A new worker finds the same full disk again: that is not news.
        const bool was_full = full.count(event.stream_id) != 0;
        if (was_full == event.full) return;
        const std::string task = event.stream_id.substr(0, event.stream_id.rfind('/') + 1);
        event.other_full = std::ranges::any_of(full, [&](const auto& other) {
            if (other.first == event.stream_id || !other.first.starts_with(task)) return false;
            return !event.full || other.second.no_room() == event.no_room();
        });
        if (event.full)
            full[event.stream_id] = event;
        else
            full.erase(event.stream_id);
        call = callback;
    }
    if (call) call(event);
}

// What a worker does not tell of when asked has room, though its predecessor, who died, never said so.
void LogdClient::Impl::end_others(const std::set<uint32_t>& waiting) {
    std::vector<uint32_t> over;
    {
        std::lock_guard lock(mutex);
        for (const auto& [id, event] : full)
            if (const auto slot = table.find(id); slot && !waiting.contains(slot->key)) over.push_back(slot->key);
    }
    for (const uint32_t key : over) {
        logd::Reply reply = logd::make_reply(0, 0);
        reply.key = key;
        take_event(reply);
    }
}

// Keeps a connection to each of the two: a dead keeper is replaced at once, events of the worker come in.
void LogdClient::Impl::monitor() {
    UniqueFd keeper, worker;
    std::set<uint32_t> waiting;  // streams that this worker told of
    int64_t nap_ms = 1;
    while (!closing) {
        if (!keeper && !stopped) {
            if (auto fd = connect(logd::kKeeperSocket)) {
                keeper = std::move(*fd);
            } else if (Status running = ensure_running(); !running && !stopped) {
                log::error("client.logd", "cannot start logd", {{"error", running.error().message()}});
            }
        }
        if (!worker && !stopped) {
            auto fd = connect(logd::kWorkerSocket);
            if (fd && send(fd->get(), frame(logd::Request::Watch))) worker = std::move(*fd);
            waiting.clear();
        }
        pollfd items[3] = {{wake.get(), POLLIN, 0}, {keeper.get(), POLLIN, 0}, {worker.get(), POLLIN, 0}};
        const bool whole = (keeper && worker) || stopped;
        nap_ms = whole ? 1 : std::min<int64_t>(nap_ms * 2, 200);
        ::poll(items, 3, whole ? -1 : static_cast<int>(nap_ms));
        if (items[0].revents) {
            uint64_t count;
            static_cast<void>(!::read(wake.get(), &count, sizeof count));
        }
        if (items[1].revents) {  // the keeper never speaks unasked: this is its end
            keeper.reset();
            if (!closing && !stopped) log::warn("client.logd", "the log keeper is gone, starting another");
        }
        if (items[2].revents) {
            auto reply = receive(worker.get(), mono_now() + kSecond);
            if (!reply) {
                worker.reset();
            } else if (reply->id == 0) {
                if (reply->full) waiting.insert(reply->key);
                take_event(*reply);
            } else {
                end_others(waiting);
            }
        }
    }
}

LogdClient::LogdClient(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}

LogdClient::~LogdClient() {
    impl_->closing = true;
    uint64_t one = 1;
    static_cast<void>(!::write(impl_->wake.get(), &one, sizeof one));
    if (impl_->thread.joinable()) impl_->thread.join();
}

Result<std::unique_ptr<LogdClient>> LogdClient::open(LogdOptions options) {
    auto impl = std::make_shared<Impl>();
    DROVER_CHECK(make_dirs(options.state_dir, 0700));
    impl->dir_fd.reset(::open(options.state_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!impl->dir_fd) return Error::from_errno(fmt::format("open {}", options.state_dir));
    impl->wake.reset(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    if (!impl->wake) return Error::from_errno("eventfd");
    impl->options = std::move(options);
    DROVER_CHECK(impl->table.open(join_path(impl->options.state_dir, logd::kStreamsFile)));
    DROVER_CHECK(impl->ensure_running());
    // One of an earlier build, found after an upgrade: tasks and shims hold the FIFOs while the two change
    // places.
    DROVER_TRY(const logd::Reply found, impl->ask(logd::kKeeperSocket, logd::Request::Hello));
    struct stat ours {}, theirs {};
    const bool other_file = ::stat(impl->options.binary.c_str(), &ours) == 0 &&
                            ::stat(fmt::format("/proc/{}/exe", found.pid).c_str(), &theirs) == 0 &&
                            (ours.st_dev != theirs.st_dev || ours.st_ino != theirs.st_ino);
    if (found.version != logd::kWireVersion || other_file) {
        log::info("client.logd", "replacing a log keeper from a different build", {{"pid", found.pid}});
        // A task of a driver on Nomad's executor has its FIFO open for writing only: without a reader it would get
        // SIGPIPE.
        std::vector<UniqueFd> held;
        for (const LogStream& stream : impl->table.all())
            held.emplace_back(::open(stream.fifo.c_str(), O_RDWR | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
        DROVER_TRY(const logd::Reply stopped, impl->ask(logd::kKeeperSocket, logd::Request::Stop));
        static_cast<void>(stopped);
        DROVER_CHECK(impl->ensure_running());
    }
    // Both look whether streams were removed that a killed agent did not tell them about.
    for (const char* name : {logd::kKeeperSocket, logd::kWorkerSocket})
        DROVER_CHECK(impl->ask(name, logd::Request::Hello));
    Impl* raw = impl.get();
    impl->thread = std::thread([raw] { raw->monitor(); });
    return std::unique_ptr<LogdClient>(new LogdClient(std::move(impl)));
}

Status LogdClient::ensure_running() {
    return impl_->ensure_running();
}

Status LogdClient::add(const std::vector<LogStream>& streams) {
    std::vector<uint32_t> keys;
    for (const LogStream& stream : streams) {
        DROVER_CHECK(check_stream(stream));
        DROVER_TRY(const struct stat fifo, make_fifo(stream.fifo));
        DROVER_TRY(const uint32_t key, impl_->table.put(stream, fifo));
        keys.push_back(key);
    }
    return impl_->ask_both(logd::Request::Open, keys);
}

namespace {

// What is in the pipe is not in the file yet, and the other way round: the kernel moves it in one step.
bool is_empty(const std::string& path) {
    const UniqueFd fifo(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
    int waiting = 0;
    return fifo && ::ioctl(fifo.get(), FIONREAD, &waiting) == 0 && waiting == 0;
}

}  // namespace

Status LogdClient::flush(const std::string& id, int64_t timeout_ns) {
    const auto slot = impl_->table.find(id);
    if (!slot || is_empty(slot->stream.fifo)) return {};  // as mostly: nobody needs to be asked
    const int64_t deadline = mono_now() + timeout_ns;
    for (;;) {
        const int64_t left = std::max<int64_t>(0, deadline - mono_now());
        auto reply = impl_->ask(logd::kWorkerSocket, logd::Request::Flush, {slot->key, logd::kNoKey}, left + kSecond,
                                static_cast<uint32_t>(left / kMillisecond));
        if (!reply) return std::move(reply).error();
        if (reply->error_number == 0) return {};
        // Unknown to a worker that could not open it when it started, for want of memory or descriptors.
        if (reply->error_number == ENOENT) DROVER_CHECK(impl_->ask_both(logd::Request::Open, {slot->key}));
        if (mono_now() >= deadline)
            return make_error(Code::DeadlineExceeded, "log stream {}: {} bytes could not be written yet", id,
                              reply->waiting_bytes);
    }
}

Status LogdClient::remove(const std::vector<std::string>& ids) {
    // The end of a task and that of its allocation may both ask. The second must not close, under a key that the first
    // has given back, the stream of another task.
    std::lock_guard one_at_a_time(impl_->remove_mutex);
    std::vector<uint32_t> keys;
    for (const std::string& id : ids) {
        const auto slot = impl_->table.find(id);
        if (!slot) continue;
        // The file first: a worker or keeper that starts right now must not open the stream again.
        DROVER_CHECK(impl_->table.clear(slot->key));
        keys.push_back(slot->key);
    }
    DROVER_CHECK(impl_->ask_both(logd::Request::Close, keys));
    std::lock_guard lock(impl_->mutex);
    for (const std::string& id : ids) {
        impl_->table.release(id);
        impl_->full.erase(id);
    }
    return {};
}

Result<std::vector<LogStreamStatus>> LogdClient::status() {
    DROVER_TRY(const UniqueFd fd, impl_->connect(logd::kWorkerSocket));
    DROVER_CHECK(Impl::send(fd.get(), impl_->frame(logd::Request::List)));
    std::vector<LogStreamStatus> all;
    for (const int64_t deadline = mono_now() + kAnswerNs;;) {
        DROVER_TRY(const logd::Reply reply, Impl::receive(fd.get(), deadline));
        if (!reply.more) return all;
        const auto slot = impl_->table.find(reply.key);
        if (slot) all.push_back({slot->stream.id, reply.waiting_bytes, reply.file_index, reply.full != 0});
    }
}

std::vector<LogStream> LogdClient::streams() const { return impl_->table.all(); }

void LogdClient::on_event(std::function<void(const LogEvent&)> callback) {
    std::vector<LogEvent> missed;
    {
        std::lock_guard lock(impl_->mutex);
        impl_->callback = callback;
        for (const auto& [id, event] : impl_->full) missed.push_back(event);
    }
    for (const LogEvent& event : missed) callback(event);
}

Status LogdClient::shutdown() {
    std::lock_guard lock(impl_->start_mutex);
    impl_->stopped = true;
    // Their locks are free when they have ended. Both are asked until then: a worker may be an orphan, a keeper may not
    // listen yet.
    for (const char* name : {logd::kWorkerLock, logd::kKeeperLock}) {
        for (const int64_t deadline = mono_now() + kAnswerNs; impl_->lock_held(name); sys::nap_ms(2)) {
            for (const char* socket : {logd::kKeeperSocket, logd::kWorkerSocket})
                if (auto one = impl_->connect(socket); one)
                    static_cast<void>(Impl::send(one->get(), impl_->frame(logd::Request::Stop)));
            if (mono_now() > deadline)
                return make_error(Code::DeadlineExceeded, "logd did not exit ({} is still locked)", name);
        }
    }
    if (!impl_->options.cgroup.empty() && cgroup::mounted().version != cgroup::Version::None) {
        DROVER_TRY(auto group, cgroup::Cgroup::open(impl_->options.cgroup));
        DROVER_CHECK(group.remove(5 * kSecond));
    }
    return {};
}

pid_t LogdClient::keeper_pid() {
    auto fd = impl_->connect(logd::kKeeperSocket);
    if (!fd || !Impl::send(fd->get(), impl_->frame(logd::Request::Hello))) return 0;
    auto reply = Impl::receive(fd->get(), mono_now() + kAnswerNs);
    return reply ? reply->pid : 0;
}

pid_t LogdClient::worker_pid() {
    auto fd = impl_->connect(logd::kWorkerSocket);
    if (!fd || !Impl::send(fd->get(), impl_->frame(logd::Request::Hello))) return 0;
    auto reply = Impl::receive(fd->get(), mono_now() + kAnswerNs);
    return reply ? reply->pid : 0;
}

}  // namespace drover::agent
