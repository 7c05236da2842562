// SPDX-License-Identifier: Apache-2.0
// The copier: appends one task's log files to a file in a volume. It is a process of its own and reads only
// what the worker has written, so a hung or full volume delays nothing else. It records its position after
// each write: a kill loses nothing, and repeats at most that write.
#include "agent/logd/output.h"

#include <grp.h>
#include <signal.h>
#include <sys/stat.h>

#include <string>
#include <utility>

#include "agent/logd/common.h"
#include "base/sys/log_output_wire.h"

namespace drover::logd {
namespace {

constexpr long kOutputPollNs = 100'000'000;
constexpr int kPartialLinePolls = 10;  // how long an unfinished line waits for its end
constexpr size_t kOutputChunkBytes = 64 << 10;
constexpr uint64_t kFilesBehindMax =
    4096;  // bounds the search for the next file, since tasks can edit the link

class Descriptor {
 public:
    explicit Descriptor(int fd = -1) : fd_(fd) {}
    Descriptor(const Descriptor&) = delete;
    Descriptor& operator=(const Descriptor&) = delete;
    ~Descriptor() { reset(); }
    int get() const { return fd_; }
    explicit operator bool() const { return fd_ >= 0; }
    void reset(int fd = -1) {
        const int saved = errno;
        if (fd_ >= 0) ::close(fd_);
        fd_ = fd;
        errno = saved;
    }

 private:
    int fd_;
};

int open_place(int dir, const char* name) {
    return ::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
}

// Returns 0 if the file is of this type, and otherwise an error number.
int check_type(int fd, mode_t type) {
    struct stat st {};
    if (::fstat(fd, &st) != 0) return errno;
    if (S_ISLNK(st.st_mode)) return ELOOP;
    if ((st.st_mode & S_IFMT) == type) return 0;
    return type == S_IFDIR ? ENOTDIR : ENODEV;
}

// Opens a regular file through its O_PATH descriptor, so that no device or FIFO is ever opened.
int reopen_regular(int place, int flags, Descriptor& file) {
    if (const int error = check_type(place, S_IFREG)) return error;
    sys::Text<48> path;
    file.reset(::open(path.add("/proc/self/fd/").add(place).c_str(), flags | O_NONBLOCK | O_CLOEXEC));
    return file ? 0 : errno;
}

class Copier {
 public:
    int run(int state_fd, int starter) {
        state_fd_ = state_fd;
        if (::pread(state_fd_, &state_, sizeof state_, 0) != sizeof state_ || state_.magic != kOutputMagic)
            return 1;
        ::close(starter);
        shared_.reset(::open(spec().shared_dir, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
        if (state_.command == OutputCommand::Check) {
            const int error = open_volume();
            report().completed = OutputCommand::Check;
            return publish(error ? error : open_output(Mode::Check)), 0;
        }
        for (bool terminated = false; read_command(); terminated = await_sigterm()) {
            const bool finishing = state_.command == OutputCommand::Finish;
            const int error = copy_all(finishing || terminated);
            if (finishing && error == 0) report().completed = OutputCommand::Finish;
            if (finishing || error != report().error_number) publish(error);
            if (terminated || (finishing && error == 0)) break;
        }
        return 0;
    }

 private:
    enum class Mode { Check, Create };
    struct Source {
        const char* name;
        Descriptor file;
        int partial_polls = 0;
    };

    const OutputSpec& spec() const { return state_.spec; }
    OutputReport& report() { return state_.report; }

    void publish(int error) {
        report().error_number = error;
        static_cast<void>(!::pwrite(state_fd_, &report(), sizeof report(), offsetof(OutputState, report)));
    }

    // Returns false once the allocation has been removed.
    bool read_command() {
        struct stat st {};
        return ::fstat(state_fd_, &st) == 0 && st.st_nlink > 0 &&
               ::pread(state_fd_, &state_.command, sizeof state_.command, offsetof(OutputState, command)) > 0;
    }

    static bool await_sigterm() {
        sigset_t term;
        sigemptyset(&term);
        sigaddset(&term, SIGTERM);
        const timespec pause{0, kOutputPollNs};
        return ::sigtimedwait(&term, nullptr, &pause) == SIGTERM;
    }

    // Opens the volume with the agent's rights, like the driver that mounts it, and then drops them. The real
    // and saved user IDs stay, so that the task's user can neither signal nor trace this process.
    int open_volume() {
        if (has_volume_) return 0;
        volume_.reset(::open(spec().volume, O_PATH | O_DIRECTORY | O_CLOEXEC));
        if (!volume_) return errno;
        const bool is_own_user = ::geteuid() != 0 && ::geteuid() == spec().uid;
        if (!is_own_user && (::setgroups(spec().group_count, spec().groups) != 0 ||
                             ::setegid(spec().gid) != 0 || ::seteuid(spec().uid) != 0))
            return errno;
        has_volume_ = true;
        return 0;
    }

    // Walks the path one component at a time, and follows no link.
    int open_output(Mode mode) {
        Descriptor dir(::dup(volume_.get()));
        const std::string path = spec().path;
        for (size_t begin = 0;;) {
            const size_t slash = path.find('/', begin);
            const bool is_last = slash == std::string::npos;
            const std::string name = path.substr(begin, is_last ? slash : slash - begin);
            if (name == "..") return EXDEV;
            Descriptor place(open_place(dir.get(), name.c_str()));
            if (!place) {
                if (errno != ENOENT) return errno;
                if (mode == Mode::Check)
                    return ::faccessat(dir.get(), ".", W_OK | X_OK, AT_EACCESS) == 0 ? 0 : errno;
                if (is_last) {
                    output_.reset(::openat(dir.get(), name.c_str(),
                                           O_WRONLY | O_APPEND | O_CREAT | O_EXCL | O_CLOEXEC, 0644));
                    if (output_) return 0;
                } else if (::mkdirat(dir.get(), name.c_str(), 0755) == 0) {
                    errno = EEXIST;
                }
                if (errno != EEXIST) return errno;  // other tasks may create it at the same time
                place.reset(open_place(dir.get(), name.c_str()));
                if (!place) return errno;
            }
            if (is_last) return reopen_regular(place.get(), O_WRONLY | O_APPEND, output_);
            if (const int error = check_type(place.get(), S_IFDIR)) return error;
            dir.reset(::dup(place.get()));
            begin = slash + 1;
        }
    }

    int copy_all(bool is_last) {
        if (!output_) {
            if (const int error = open_volume()) return error;
            if (const int error = open_output(Mode::Create)) return error;
            report().opened = 1;
            publish(report().error_number);
        }
        int error = 0;
        for (bool more = true; more && error == 0;) {
            more = false;
            for (size_t i = 0; i < 2 && error == 0; ++i)
                error = copy_chunk(sources_[i], report().cursors[i], is_last, more);
            // A task that writes without a pause must not hide the removal of its allocation.
            if (more && !read_command()) break;
        }
        // Closing any descriptor makes a network file system send the data, and report its errors.
        if (error == 0 && std::exchange(dirty_, false) && ::close(::dup(output_.get())) != 0) error = errno;
        if (error != 0) output_.reset();  // the handle may be stale
        return error;
    }

    // Returns the number of the file that the worker's link names.
    static uint64_t active_index(int logs, const std::string& link, uint64_t otherwise) {
        char target[320] = {};
        if (::readlinkat(logs, link.c_str(), target, sizeof target - 1) <= 0) return otherwise;
        const char* dot = std::strrchr(target, '.');
        return dot ? std::strtoull(dot + 1, nullptr, 10) : otherwise;
    }

    static void open_source(int logs, const std::string& link, uint64_t index, Descriptor& file) {
        const Descriptor place(open_place(logs, (link + "." + std::to_string(index)).c_str()));
        file.reset();
        if (place) reopen_regular(place.get(), O_RDONLY, file);
    }

    // Sets `more` if it has made progress.
    int copy_chunk(Source& source, OutputCursor& cursor, bool is_last, bool& more) {
        // Looked up each time, because a task can remove the directory and the worker then creates it again.
        const Descriptor logs(open_place(shared_.get(), "logs"));
        const std::string link = std::string(spec().task) + "." + source.name;
        // Read before the data: once the link has moved on, the file is complete.
        const uint64_t active = active_index(logs.get(), link, cursor.index);
        if (!source.file) open_source(logs.get(), link, cursor.index, source.file);
        const ssize_t got = source.file ? ::pread(source.file.get(), buffer_, sizeof buffer_,
                                                  static_cast<off_t>(cursor.offset))
                                        : 0;
        if (got < 0) return errno;
        if (got > 0) {
            size_t size = static_cast<size_t>(got);
            if (const void* newline = ::memrchr(buffer_, '\n', size))
                size = static_cast<size_t>(static_cast<const char*>(newline) - buffer_) + 1;
            else if (!is_last && active == cursor.index && size < sizeof buffer_ &&
                     ++source.partial_polls < kPartialLinePolls)
                return 0;
            const ssize_t written = ::write(output_.get(), buffer_, size);
            if (written <= 0) return written < 0 ? errno : EIO;
            source.partial_polls = 0;
            cursor.offset += static_cast<uint64_t>(written);
            dirty_ = true;
        } else if (active > cursor.index) {
            if (const int error = advance(logs.get(), link, active, source, cursor)) return error;
        } else if (active < cursor.index || was_reset(source, cursor)) {
            source.file.reset();
            cursor = {active, 0};
        } else {
            return 0;
        }
        more = true;
        publish(got > 0 ? 0 : report().error_number);
        return 0;
    }

    static bool was_reset(const Source& source, const OutputCursor& cursor) {
        struct stat st {};
        return source.file && ::fstat(source.file.get(), &st) == 0 &&
               (st.st_nlink == 0 || static_cast<uint64_t>(st.st_size) < cursor.offset);
    }

    // Moves to the next file that exists, and marks a gap in the output.
    int advance(int logs, const std::string& link, uint64_t active, Source& source, OutputCursor& cursor) {
        const bool was_read = static_cast<bool>(source.file);
        uint64_t next = active - cursor.index > kFilesBehindMax ? active - kFilesBehindMax : cursor.index + 1;
        for (open_source(logs, link, next, source.file); !source.file && next < active;)
            open_source(logs, link, ++next, source.file);
        if (!was_read || next != cursor.index + 1) {
            sys::Text<128> notice;
            notice.add("\n[drover: part of ")
                .add(source.name)
                .add(" was rotated away before it was copied]\n");
            if (::write(output_.get(), notice.c_str(), notice.size()) < 0) return source.file.reset(), errno;
        }
        cursor = {next, 0};
        return 0;
    }

    OutputState state_{};
    int state_fd_ = -1;
    Descriptor shared_, volume_, output_;
    Source sources_[2] = {{"stdout", Descriptor()}, {"stderr", Descriptor()}};
    bool has_volume_ = false;
    bool dirty_ = false;
    char buffer_[kOutputChunkBytes] = {};
};

}  // namespace

int run_output(const char* state_path, int starter) {
    ::umask(022);
    const int state = ::open(state_path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    struct flock lock {};
    lock.l_type = F_WRLCK;
    if (state < 0 || ::fcntl(state, F_SETLK, &lock) != 0) return 1;
    Copier copier;
    return copier.run(state, starter);
}

}  // namespace drover::logd
