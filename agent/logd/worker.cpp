// SPDX-License-Identifier: Apache-2.0
// The worker: drains all FIFOs into their files, answers the agent. May be killed at any instruction: pipes
// keep what was not moved, files are continued at their end, and the keeper starts the next one.
#include <signal.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/stat.h>

#include <memory>
#include <utility>

#include "agent/logd/stream.h"

namespace drover::logd {
namespace {

// A turn that moved little is followed by a nap, else 100-byte lines cost ten times the CPU; pipes of 1 MiB bridge it.
// Its length follows the writers: none shall find its pipe full.
constexpr size_t kLittleBytes = 256 << 10;
constexpr size_t kMuchBytes = 640 << 10;
constexpr int64_t kNapMinUs = 250, kNapMaxUs = 8000;
constexpr int64_t kMs = 1'000'000;
constexpr int64_t kTryAgainNs = 250 * kMs;  // a full disk

struct Entry {
    std::unique_ptr<Stream> stream;
    bool polled = false;
    int told_trouble = 0;      // what watchers were told last
    int64_t try_again_ns = 0;  // while in trouble
};

struct FlushWait {
    int fd;  // of the connection
    uint32_t id;
    uint32_t key;
    int64_t deadline_ns;
};

class Worker {
 public:
    explicit Worker(const Home& home) : home_(home) {}

    int run(pid_t keeper) {
        // While another worker lives we wait for our turn, but not longer than our keeper: the next keeper
        // brings its own. With the lock in hand we outlive it.
        ::prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0);
        const bool orphan = ::getppid() != keeper;
        if (take_lock(home_, kWorkerLock, orphan ? IfTaken::Fail : IfTaken::Wait) < 0) return 1;
        ::prctl(PR_SET_PDEATHSIG, 0, 0, 0, 0);
        epoll_ = ::epoll_create1(EPOLL_CLOEXEC);
        if (epoll_ < 0 || !scratch_.open() || !server_.listen(home_, kWorkerSocket)) {
            note(home_, "worker", "start", "", errno);
            return 1;
        }
        poll_fd(server_.fd());
        for (uint32_t key : stream_keys(home_)) open(key);
        while (!stopped_) turn();
        return 0;
    }

 private:
    void poll_fd(int fd) {
        epoll_event event{};
        event.events = EPOLLIN;
        event.data.fd = fd;
        if (::epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, &event) != 0) note(home_, "worker", "epoll", "", errno);
    }

    void set_polled(Entry& entry, bool wanted) {
        if (entry.polled == wanted) return;
        if (wanted)
            poll_fd(entry.stream->fifo());
        else
            ::epoll_ctl(epoll_, EPOLL_CTL_DEL, entry.stream->fifo(), nullptr);
        entry.polled = wanted;
    }

    Entry* find(uint32_t key) {
        for (Entry& entry : entries_)
            if (entry.stream->key() == key) return &entry;
        return nullptr;
    }

    int open(uint32_t key) {
        if (const int error_number = load_stream(home_, "worker", key, &slot_)) return error_number;
        if (Entry* entry = find(key)) {
            if (entry->stream->same_as(slot_.view)) return entry->stream->set_limits(slot_.view), 0;
            close(key);
        }
        auto stream = std::make_unique<Stream>(key, slot_.view);
        if (const int error_number = stream->open(home_, slot_.view)) {
            note(home_, "worker", "open FIFO", slot_.view.fifo, error_number);
            return error_number;
        }
        entries_.push_back(Entry{});
        entries_.back().stream = std::move(stream);
        set_polled(entries_.back(), true);
        return 0;
    }

    void close(uint32_t key) {
        for (size_t i = 0; i < entries_.size(); ++i) {
            if (entries_[i].stream->key() != key) continue;
            set_polled(entries_[i], false);
            entries_[i] = std::move(entries_.back());
            entries_.pop_back();
            return;
        }
    }

    void drop_forgotten() {
        for (size_t i = entries_.size(); i-- > 0;) {
            const uint32_t key = entries_[i].stream->key();
            if (load_stream(home_, "worker", key, &slot_) == ENOENT) close(key);
        }
    }

    size_t drain(Entry& entry) {
        size_t moved = entry.stream->drain(scratch_);
        const int trouble = entry.stream->trouble();
        // No polling of a FIFO that cannot be emptied: its writers wait, we look again from time to time.
        if (trouble) entry.try_again_ns = sys::mono_ns() + kTryAgainNs;
        // A file system that has turned read-only needs a reboot, and the task must not block until then.
        if (trouble == EROFS) entry.stream->discard(scratch_);
        set_polled(entry, trouble == 0 || trouble == EROFS);
        if (trouble != entry.told_trouble && (trouble != 0 || moved > 0)) {
            entry.told_trouble = trouble;
            note(home_, "worker", trouble ? "cannot write logs of" : "resumed writing logs of",
                 entry.stream->fifo_path().c_str(), trouble);
            for (Connection& connection : server_.connections())
                if (connection.watching) server_.send(connection, describe(entry, 0));
        }
        return moved;
    }

    Reply describe(const Entry& entry, uint32_t id) {
        Reply reply = make_reply(id, entry.told_trouble,
                                 entry.told_trouble ? ::strerrordesc_np(entry.told_trouble) : "");
        reply.key = entry.stream->key();
        reply.waiting_bytes = entry.stream->waiting();
        reply.file_index = entry.stream->index();
        reply.full = entry.told_trouble != 0;
        reply.pid = ::getpid();
        return reply;
    }

    void handle(Connection& connection, const RequestFrame& frame) {
        Reply reply = make_reply(frame.id, 0);
        reply.pid = ::getpid();
        switch (frame.type) {
            case Request::Hello:
                drop_forgotten();
                break;
            case Request::Open:
                open_each(frame, &reply, [this](uint32_t key) { return open(key); });
                break;
            case Request::Close:
                for (const uint32_t key : frame.keys) close(key);
                break;
            case Request::Flush:
                flushes_.push_back(
                    {connection.fd, frame.id, frame.keys[0], sys::mono_ns() + frame.argument * kMs});
                return check_flushes();
            case Request::List:
                for (const Entry& entry : entries_) {
                    Reply one = describe(entry, frame.id);
                    one.more = 1;
                    server_.send(connection, one);
                }
                break;
            case Request::Watch:
                // Tried before it is told: what was full for our predecessor may have room now.
                for (Entry& entry : entries_) {
                    if (!entry.told_trouble) drain(entry);
                    if (entry.told_trouble) server_.send(connection, describe(entry, 0));
                }
                connection.watching = true;
                break;
            case Request::Stop:
                stopped_ = true;
                break;
        }
        server_.send(connection, reply);
    }

    // A flush is done when the FIFO is empty: each byte that was written before is in a file.
    void check_flushes() {
        const int64_t now = sys::mono_ns();
        for (size_t i = flushes_.size(); i-- > 0;) {
            const FlushWait flush = flushes_[i];
            Entry* entry = find(flush.key);
            if (entry && !entry->stream->trouble()) drain(*entry);
            const bool empty = !entry || entry->stream->waiting() == 0;
            if (!empty && now < flush.deadline_ns) continue;
            flushes_.erase(flushes_.begin() + static_cast<std::ptrdiff_t>(i));
            for (Connection& connection : server_.connections()) {
                if (connection.fd != flush.fd) continue;
                Reply reply = make_reply(flush.id, !entry ? ENOENT : empty ? 0 : ETIMEDOUT);
                reply.key = flush.key;
                if (entry) reply.waiting_bytes = entry->stream->waiting();
                server_.send(connection, reply);
            }
        }
    }

    int timeout_ms() const {
        int64_t next = INT64_MAX;
        for (const Entry& entry : entries_)
            if (!entry.polled && entry.try_again_ns < next) next = entry.try_again_ns;
        if (!flushes_.empty() && sys::mono_ns() + 5 * kMs < next) next = sys::mono_ns() + 5 * kMs;
        if (next == INT64_MAX) return -1;
        int64_t ms = (next - sys::mono_ns()) / kMs + 1;
        return ms < 0 ? 0 : static_cast<int>(ms);
    }

    void turn() {
        epoll_event events[64];
        int n = ::epoll_wait(epoll_, events, 64, timeout_ms());
        if (n < 0 && errno != EINTR) sys::nap_ms(10);
        size_t most = 0;  // by one FIFO in this turn
        bool drained = false;
        for (int i = 0; i < n; ++i) {
            const int fd = events[i].data.fd;
            if (fd == server_.fd()) {
                int client = server_.accept();
                if (client >= 0) poll_fd(client);
                continue;
            }
            Entry* ready = nullptr;
            for (Entry& entry : entries_)
                if (entry.stream->fifo() == fd) ready = &entry;
            if (ready) {
                size_t moved = drain(*ready);
                most = moved > most ? moved : most;
                drained = true;
                continue;
            }
            for (size_t k = 0; k < server_.connections().size(); ++k) {
                RequestFrame frame;
                Connection& connection = server_.connections()[k];
                if (connection.fd == fd && server_.read(connection, &frame) == 1) handle(connection, frame);
            }
        }
        const int64_t now = sys::mono_ns();
        for (Entry& entry : entries_)
            if (!entry.polled && now >= entry.try_again_ns) drain(entry);
        if (!flushes_.empty()) check_flushes();
        server_.sweep();
        if (!drained) return;
        if (std::exchange(rested_, false)) {
            if (most >= kMuchBytes) nap_us_ = nap_us_ / 2 > kNapMinUs ? nap_us_ / 2 : kNapMinUs;
            if (most < kLittleBytes) nap_us_ = nap_us_ * 2 < kNapMaxUs ? nap_us_ * 2 : kNapMaxUs;
        }
        if (most >= kLittleBytes || !flushes_.empty() || stopped_) return;
        const timespec rest{0, static_cast<long>(nap_us_) * 1000};
        ::nanosleep(&rest, nullptr);
        rested_ = true;
    }

    Home home_;
    Server server_;
    Scratch scratch_;
    StreamSlot slot_{};
    std::vector<Entry> entries_;
    std::vector<FlushWait> flushes_;
    int epoll_ = -1;
    int64_t nap_us_ = kNapMaxUs;
    bool rested_ = false;  // the last turn ended with a nap
    bool stopped_ = false;
};

}  // namespace

int run_worker(const Home& home, pid_t keeper) {
    static Worker worker(home);
    return worker.run(keeper);
}

}  // namespace drover::logd
