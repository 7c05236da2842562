// SPDX-License-Identifier: Apache-2.0
// The keeper: holds every FIFO open read-write, so that no writer meets a broken pipe whatever happens to the
// worker, and starts the next worker the moment one is gone. Does nothing else: the less it does, the less it
// can die of. SIGTERM, which all that is left gets when the machine goes down, ends both after the last
// writer.
#include <dirent.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "agent/logd/common.h"
#include "base/sys/unix_socket.h"

namespace drover::logd {
namespace {

constexpr int kLookMs = 50;  // for the last writer
constexpr int64_t kWorkerExitNs = 5'000'000'000;

struct Held {
    uint32_t key;
    int fd;
};

class Keeper {
 public:
    explicit Keeper(const Home& home) : home_(home) {}

    int run() {
        sigset_t heard;
        sigemptyset(&heard);
        sigaddset(&heard, SIGCHLD);
        sigaddset(&heard, SIGTERM);
        signal_fd_ = ::signalfd(-1, &heard, SFD_CLOEXEC | SFD_NONBLOCK);
        // Another keeper lives. One that waited for its end would stay when that is told to end.
        if (take_lock(home_, kKeeperLock, IfTaken::Fail) < 0) return 0;
        for (uint32_t key : stream_keys(home_)) hold(key);
        retire_old_worker();
        start_worker();
        if (!server_.listen(home_, kKeeperSocket)) {
            note(home_, "keeper", "listen", kKeeperSocket, errno);
            return 1;
        }
        ::close(home_.starter);
        while (!stopped_) turn();
        return 0;
    }

 private:
    int hold(uint32_t key) {
        if (const int error_number = load_stream(home_, "keeper", key, &slot_)) return error_number;
        for (const Held& held : held_) {
            struct stat st {};
            if (held.key != key) continue;
            if (::fstat(held.fd, &st) == 0 && st.st_ino == slot_.view.header.fifo_ino &&
                st.st_dev == slot_.view.header.fifo_dev)
                return 0;
            let_go(key);  // added again with another FIFO
            break;
        }
        int fd = open_fifo(home_, slot_.view, kWorkerLock);
        if (fd < 0) {
            const int error_number = errno;
            note(home_, "keeper", "open FIFO", slot_.view.fifo, error_number);
            return error_number;
        }
        held_.push_back({key, fd});
        return 0;
    }

    void let_go(uint32_t key) {
        for (size_t i = 0; i < held_.size(); ++i) {
            if (held_[i].key != key) continue;
            ::close(held_[i].fd);
            held_[i] = held_.back();
            held_.pop_back();
            return;
        }
    }

    // Streams whose slot is free: the agent was killed between clearing it and telling us.
    void drop_forgotten() {
        for (size_t i = held_.size(); i-- > 0;)
            if (load_stream(home_, "keeper", held_[i].key, &slot_) == ENOENT) let_go(held_[i].key);
    }

    // A worker of a keeper that was killed: it ends at its next chance, and ours, waiting for its lock, goes
    // on.
    void retire_old_worker() {
        int fd = sys::connect_at(home_.fd, kWorkerSocket);
        if (fd < 0) return;
        RequestFrame frame{kFrameMagic, kWireVersion, Request::Stop, 1, 0, {kNoKey, kNoKey}};
        ssize_t n = ::send(fd, &frame, sizeof frame, MSG_NOSIGNAL | MSG_DONTWAIT);
        static_cast<void>(n);
        ::close(fd);
    }

    void start_worker() {
        char name[] = "drover-logd", verb[] = "worker";
        sys::Text<16> parent;
        parent.add(::getpid());
        char* argv[] = {name, verb, const_cast<char*>(home_.path), const_cast<char*>(parent.c_str()),
                        nullptr};
        char* envp[] = {nullptr};
        // Our own binary, also when its file was replaced by an upgrade.
        int failed = ::posix_spawn(&worker_, "/proc/self/exe", nullptr, nullptr, argv, envp);
        started_ns_ = sys::mono_ns();
        if (failed == 0) return;
        note(home_, "keeper", "start worker", "", failed);
        worker_ = 0;
        restart_at_ns_ = started_ns_ + 200'000'000;
    }

    // Somebody has a FIFO open, or bytes wait in one: tasks and plugins write, and a shim stays until all is
    // read.
    bool in_use() const {
        std::vector<struct stat> fifos(held_.size());
        for (size_t i = 0; i < held_.size(); ++i) {
            int waiting = 0;
            if (::fstat(held_[i].fd, &fifos[i]) != 0 || ::ioctl(held_[i].fd, FIONREAD, &waiting) != 0)
                continue;
            if (waiting > 0) return true;
        }
        const auto is_held = [&](const char* path) {
            struct stat st {};
            if (::stat(path, &st) != 0 || !S_ISFIFO(st.st_mode)) return false;
            for (const struct stat& fifo : fifos)
                if (fifo.st_ino == st.st_ino && fifo.st_dev == st.st_dev) return true;
            return false;
        };
        bool found = false;
        each_number("/proc", [&](const char* pid) {
            const long number = std::strtol(pid, nullptr, 10);
            if (found || number == ::getpid() || number == worker_) return;
            sys::Text<64> list;
            list.add("/proc/").add(pid).add("/fd");
            each_number(list.c_str(), [&](const char* fd) {
                sys::Text<96> path;
                found = found || is_held(path.add(list.c_str()).add("/").add(fd).c_str());
            });
        });
        return found;
    }

    template <class F>
    static void each_number(const char* path, F&& visit) {
        DIR* dir = ::opendir(path);
        while (dirent* entry = dir ? ::readdir(dir) : nullptr)
            if (entry->d_name[0] >= '0' && entry->d_name[0] <= '9') visit(entry->d_name);
        if (dir) ::closedir(dir);
    }

    // Returns true once no worker is left. A dead keeper's worker escapes retire_old_worker() if it was not
    // listening yet.
    bool stop_workers() {
        if (worker_ > 0) {
            ::kill(worker_, SIGKILL);
            ::waitpid(worker_, nullptr, 0);
        }
        const int64_t deadline = sys::mono_ns() + kWorkerExitNs;
        while (take_lock(home_, kWorkerLock, IfTaken::Fail) < 0) {
            if (errno != EWOULDBLOCK || sys::mono_ns() > deadline) return false;
            retire_old_worker();
            sys::nap_ms(kLookMs);
        }
        return true;
    }

    void stop() {
        if (stopped_) return;
        stopped_ = true;
        // Without its socket, a remaining worker could never be stopped.
        if (stop_workers()) ::unlinkat(home_.fd, kWorkerSocket, 0);
        ::unlinkat(home_.fd, kKeeperSocket, 0);
    }

    void take_signals() {
        signalfd_siginfo info;
        while (::read(signal_fd_, &info, sizeof info) > 0) ending_ |= info.ssi_signo == SIGTERM;
        int status = 0;
        pid_t pid;
        while ((pid = ::waitpid(-1, &status, WNOHANG)) > 0) {
            if (pid != worker_) continue;
            worker_ = 0;
            // At once; only a worker that dies again and again right after its start is given a pause.
            const int64_t now = sys::mono_ns();
            quick_deaths_ = now - started_ns_ < 1'000'000'000 ? quick_deaths_ + 1 : 0;
            int64_t pause = quick_deaths_ <= 3 ? 0 : quick_deaths_ * 2 < 200 ? quick_deaths_ * 2 : 200;
            restart_at_ns_ = now + pause * 1'000'000;
        }
        restart_when_due();
    }

    void restart_when_due() {
        if (worker_ == 0 && sys::mono_ns() >= restart_at_ns_) start_worker();
    }

    void handle(Connection& connection, const RequestFrame& frame) {
        Reply reply = make_reply(frame.id, 0);
        reply.pid = ::getpid();
        switch (frame.type) {
            case Request::Hello:
                drop_forgotten();
                break;
            case Request::Open:
                open_each(frame, &reply, [this](uint32_t key) { return hold(key); });
                break;
            case Request::Close:
                for (const uint32_t key : frame.keys) let_go(key);
                break;
            case Request::Stop:
                stop();
                break;
            default:
                reply.error_number = ENOSYS;
        }
        server_.send(connection, reply);
    }

    void turn() {
        std::vector<Connection>& connections = server_.connections();
        polled_.resize(connections.size() + 2);
        polled_[0] = {signal_fd_, POLLIN, 0};
        polled_[1] = {server_.fd(), POLLIN, 0};
        for (size_t i = 0; i < connections.size(); ++i) polled_[2 + i] = {connections[i].fd, POLLIN, 0};
        int timeout_ms = -1;
        if (worker_ == 0) {
            int64_t left = (restart_at_ns_ - sys::mono_ns()) / 1'000'000 + 1;
            timeout_ms = left < 0 ? 0 : static_cast<int>(left);
        }
        if (ending_ && (timeout_ms < 0 || timeout_ms > kLookMs)) timeout_ms = kLookMs;
        if (::poll(polled_.data(), polled_.size(), timeout_ms) < 0 && errno != EINTR) sys::nap_ms(10);
        if (polled_[0].revents) take_signals();
        restart_when_due();
        for (size_t i = 0; i + 2 < polled_.size(); ++i) {
            if (!polled_[2 + i].revents) continue;
            RequestFrame frame;
            if (server_.read(connections[i], &frame) == 1) handle(connections[i], frame);
        }
        if (polled_[1].revents) server_.accept();
        server_.sweep();
        if (ending_ && !in_use()) stop();
    }

    Home home_;
    Server server_;
    StreamSlot slot_{};
    std::vector<Held> held_;
    std::vector<pollfd> polled_;
    int signal_fd_ = -1;
    pid_t worker_ = 0;
    int64_t started_ns_ = 0;
    int64_t restart_at_ns_ = 0;
    int64_t quick_deaths_ = 0;
    bool ending_ = false;  // as soon as nobody writes any more
    bool stopped_ = false;
};

}  // namespace

int run_keeper(const Home& home) {
    static Keeper keeper(home);
    return keeper.run();
}

}  // namespace drover::logd
