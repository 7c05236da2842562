// SPDX-License-Identifier: Apache-2.0
#include "agent/logs/follow.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <set>

#include "base/strings.h"

namespace drover::agent {
namespace {

Status check_origin(const std::string& origin, int64_t offset) {
    if (origin != "start" && origin != "end")
        return make_error(Code::InvalidArgument, "origin must be start or end, not {:?}", origin);
    if (offset < 0) return make_error(Code::InvalidArgument, "offset must not be negative");
    return {};
}

Error ended() {
    return Error(Code::OutOfRange, "end of stream");
}

std::unique_ptr<model::StreamFrame> event_frame(const std::string& path, int64_t offset, const char* event) {
    auto frame = std::make_unique<model::StreamFrame>();
    frame->set_file(path);
    frame->set_offset(offset);
    frame->set_file_event(event);
    return frame;
}

// One open file and the position in it.
struct Source {
    std::string path;
    UniqueFd fd;
    int64_t offset = 0;

    // The next bytes; an empty pointer at the end of the file.
    Result<std::unique_ptr<model::StreamFrame>> read() {
        std::string bytes(kFrameBytesMax, '\0');
        const ssize_t n = ::pread(fd.get(), bytes.data(), bytes.size(), offset);
        if (n < 0) return Error::from_errno(fmt::format("read {}", path));
        if (n == 0) return std::unique_ptr<model::StreamFrame>();
        bytes.resize(static_cast<size_t>(n));
        offset += n;
        auto frame = std::make_unique<model::StreamFrame>();
        frame->set_file(path);
        frame->set_offset(offset);
        frame->set_data(std::move(bytes));
        return frame;
    }

    struct stat stat() const {
        struct stat st {};
        (void)::fstat(fd.get(), &st);
        return st;
    }
};

class FileStream : public ports::FrameStream {
 public:
    FileStream(Source source, std::unique_ptr<FileWatches::Watch> watch)
        : source_(std::move(source)), watch_(std::move(watch)) {}

    Result<std::unique_ptr<model::StreamFrame>> next(std::function<void()> more) override {
        while (true) {
            if (ended_) return ended();
            DROVER_TRY(auto frame, source_.read());
            if (frame) return frame;
            if (!watch_) return ended();
            const auto st = source_.stat();
            if (st.st_size < source_.offset) {
                source_.offset = 0;
                return event_frame(source_.path, 0, "file truncated");
            }
            if (st.st_nlink == 0) {
                ended_ = true;
                return event_frame(source_.path, source_.offset, "file deleted");
            }
            if (watch_->take_heartbeat()) return std::make_unique<model::StreamFrame>();
            if (watch_->wait(more)) return std::unique_ptr<model::StreamFrame>();
        }
    }

 private:
    Source source_;
    std::unique_ptr<FileWatches::Watch> watch_;  // null: not followed
    bool ended_ = false;
};

class LogFiles {
 public:
    LogFiles(AllocDir dir, std::string name) : dir_(std::move(dir)), name_(std::move(name)) {}

    Result<std::map<uint64_t, int64_t>> list() const {  // number -> size
        DROVER_TRY(const auto logs, dir_.open_logs());
        DROVER_TRY(const auto names, logs.list());
        std::map<uint64_t, int64_t> files;
        for (const auto& name : names) {
            if (!starts_with(name, name_ + ".")) continue;
            const auto number = parse_uint(std::string_view(name).substr(name_.size() + 1));
            const auto file = logs.find(name);
            // Regular files: a link or a FIFO of such a name is the task's doing, and may lead anywhere.
            if (number && file && S_ISREG(file->mode)) files[*number] = static_cast<int64_t>(file->size);
        }
        return files;
    }
    ino_t directory() const {  // which one it is; 0: none
        const auto logs = dir_.open_logs();
        return logs ? logs->self().inode : 0;
    }
    bool is_collected() const { return !dir_.stat("/"); }  // with its allocation
    Result<Source> open(uint64_t number, int64_t offset) const {
        Source source;
        source.path = fmt::format("alloc/logs/{}.{}", name_, number);
        DROVER_TRY(const auto logs, dir_.open_logs());
        DROVER_TRY(source.fd, logs.open_file(fmt::format("{}.{}", name_, number), O_RDONLY));
        source.offset = offset;
        return source;
    }

 private:
    AllocDir dir_;
    std::string name_;
};

class RotatedStream : public ports::FrameStream {
 public:
    RotatedStream(LogFiles files, std::unique_ptr<FileWatches::Watch> watch, std::function<bool()> over)
        : files_(std::move(files)), watch_(std::move(watch)), over_(std::move(over)) {}

    Status begin(const std::string& origin, int64_t offset) {
        watched_ = files_.directory();
        DROVER_TRY(const auto files, files_.list());
        if (!watch_) last_ = files.empty() ? 0 : files.rbegin()->first;
        if (files.empty()) return {};
        if (origin == "start") {
            number_ = files.begin()->first;
            for (const auto& [number, size] : files) {
                number_ = number;
                if (offset <= size) break;
                if (number != files.rbegin()->first) offset -= size;
            }
            offset = std::min(offset, files.at(number_));
        } else {
            int64_t back = offset;
            for (auto file = files.rbegin(); file != files.rend(); ++file) {
                number_ = file->first;
                offset = std::max<int64_t>(0, file->second - back);
                if (back <= file->second) break;
                back -= file->second;
            }
        }
        return open(number_, offset);
    }

    Result<std::unique_ptr<model::StreamFrame>> next(std::function<void()> more) override {
        if (watch_ && watch_->take_heartbeat()) {
            silent_ = true;
            return std::make_unique<model::StreamFrame>();
        }
        // Thousands may follow what is silent, and a look costs. Nobody tells of a directory that was removed
        // while a file of it is open.
        const bool look = !std::exchange(silent_, false) || !watch_->is_watching() || (over_ && over_()) ||
                          files_.directory() != watched_;
        if (!look && watch_->wait(more)) return std::unique_ptr<model::StreamFrame>();
        while (true) {
            const bool over = over_ && over_();  // before the look: then nothing can come after it
            if (source_) {
                DROVER_TRY(auto frame, source_->read());
                if (frame) return frame;
            }
            names_ =
                names_ || over || !watch_ || watch_->take_listing_changed() || files_.directory() != watched_;
            if (names_) {
                DROVER_TRY(const bool moved, advance());
                if (moved) continue;
                names_ = false;
            }
            if (!watch_ || over || collected_) return ended();
            if (watch_->wait(more)) return std::unique_ptr<model::StreamFrame>();
        }
    }

 private:
    Status open(uint64_t number, int64_t offset) {
        auto source = files_.open(number, offset);
        if (!source && source.error().code() == Code::NotFound) return {};  // rotated away meanwhile
        if (!source) return std::move(source).error();
        source_ = std::move(*source);
        number_ = number;
        return {};
    }

    // To the next file, once the present one will not grow any more: it has a successor and nothing was left
    // in it.
    Result<bool> advance() {
        auto listed = files_.list();
        if (!listed && listed.error().code() == Code::NotFound && watch_) {
            collected_ = files_.is_collected();
            return false;  // else the task removed it all, and logd may begin again
        }
        DROVER_TRY(const auto files, std::move(listed));
        auto next = source_ ? files.upper_bound(number_) : files.begin();
        // Then logd begins again, with the first number.
        if (next == files.end() && source_ && source_->stat().st_nlink == 0 && files.size() == 1) next = files.begin();
        if (next == files.end() || next->first > last_) return false;
        if (source_ && source_->stat().st_size > source_->offset) return true;  // grew before it was finished
        DROVER_CHECK(open(next->first, 0));
        return true;
    }

    LogFiles files_;
    std::unique_ptr<FileWatches::Watch> watch_;  // null: not followed
    std::function<bool()> over_;
    std::optional<Source> source_;
    uint64_t number_ = 0;
    ino_t watched_ = 0;
    bool names_ = true;    // there may be a next file
    bool silent_ = false;  // a second has passed without a change
    bool collected_ = false;
    uint64_t last_ = UINT64_MAX;  // the file to end with: a busy task would make new ones for ever
};

}  // namespace

Result<std::unique_ptr<ports::FrameStream>> follow_file(const AllocDir& dir, const std::string& path,
                                                        const std::string& origin, int64_t offset,
                                                        FileWatches* follow) {
    DROVER_CHECK(check_origin(origin, offset));
    Source source;
    source.path = path;
    DROVER_TRY(source.fd, dir.open(path));
    const int64_t size = source.stat().st_size;
    source.offset = origin == "start" ? std::min(offset, size) : std::max<int64_t>(0, size - offset);
    std::unique_ptr<FileWatches::Watch> watch;
    if (follow != nullptr) {
        DROVER_TRY(watch, follow->add(fmt::format("/proc/self/fd/{}", source.fd.get())));
    }
    return std::unique_ptr<ports::FrameStream>(new FileStream(std::move(source), std::move(watch)));
}

Result<std::unique_ptr<ports::FrameStream>> follow_logs(const AllocDir& dir, const std::string& name,
                                                        const std::string& origin, int64_t offset,
                                                        FileWatches* follow, std::function<bool()> over) {
    DROVER_CHECK(check_origin(origin, offset));
    std::unique_ptr<FileWatches::Watch> watch;
    if (follow != nullptr) {
        DROVER_TRY(const auto logs, dir.open_logs());
        DROVER_TRY(watch, follow->add(logs.self().proc_path()));
    }
    auto stream = std::make_unique<RotatedStream>(LogFiles(dir, name), std::move(watch), std::move(over));
    DROVER_CHECK(stream->begin(origin, offset));
    return std::unique_ptr<ports::FrameStream>(std::move(stream));
}

}  // namespace drover::agent
