// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/log_copy.h"

#include <thread>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/strings.h"
#include "cli/alloc/frames.h"
#include "cli/alloc/resumable_stream.h"
#include "cli/output/format.h"

namespace drover::cli {
namespace {

// How long the node of a finished task may be unreachable.
constexpr int64_t kFinishedLogPatienceNs = 2 * kMinute;

uint64_t log_file_number(const model::StreamFrame& frame) {
    return parse_uint(std::string_view(frame.file()).substr(frame.file().rfind('.') + 1)).value_or(0);
}

class LogCopy {
 public:
    LogCopy(api::Client& client, const TaskLogs& logs, const std::string& type,
            const std::function<void(std::string_view)>& write)
        : client_(client), logs_(logs), type_(type), write_(write) {}

    // Copies the last lines, and moves the cursor to the end.
    Status copy_tail(int64_t lines) {
        DROVER_TRY(const int64_t span, span_of_lines(client_, path(), {{"task", logs_.task}, {"type", type_}},
                                                     std::max<int64_t>(lines, 1)));
        std::string text;
        DROVER_CHECK(stream("end", span, false, [&](const model::StreamFrame& frame) {
            if (!frame.data().empty()) cursor_.move_past(frame);
            text += frame.data();
            return true;
        }));
        write_(lines > 0 ? last_lines(text, lines) : "");
        follows_tail_ = true;
        return {};
    }

    // Copies from the cursor until the stream ends. Returns true if there was new output.
    Result<bool> copy(bool follow) {
        // A stream from the start repeats all rotated files, so after a tail, one from near the end is tried
        // first. If it begins after the cursor, it would skip output, and is repeated from the start.
        constexpr int64_t kNearEndBytes = 64 << 10;
        const bool from_end = std::exchange(follows_tail_, false);
        const int64_t offset = cursor_.resume();
        bool found = false, checks_start = from_end, skips_output = false;
        const auto on_frame = [&](const model::StreamFrame& frame) {
            skips_output =
                !frame.data().empty() && std::exchange(checks_start, false) && cursor_.is_before(frame);
            if (skips_output) return false;
            const auto data = cursor_.take(frame);
            found |= !data.empty();
            if (!data.empty() || frame.data().empty()) write_(data);
            return logs_.state != TaskLogs::State::Abandoned;
        };
        DROVER_CHECK(stream(from_end ? "end" : "start", from_end ? kNearEndBytes : offset, follow, on_frame));
        return skips_output ? copy(follow) : found;
    }

    // An agent that shuts down can also end a stream normally, so only the end of a finished task's log
    // proves that the copy is complete.
    Status copy_rest() {
        for (;;) {
            bool complete = true;
            DROVER_CHECK(stream("end", 1, false, [&](const model::StreamFrame& frame) {
                if (!frame.data().empty()) complete = cursor_.is_at_end_of(frame);
                return true;
            }));
            if (complete) return {};
            DROVER_TRY(const bool found, copy(false));
            if (!found) return {};
        }
    }

    Status follow() {
        using State = TaskLogs::State;
        int64_t deadline = 0;
        bool was_cut_off = false;
        for (Backoff backoff(10 * kMillisecond, kSecond); logs_.state != State::Abandoned;) {
            const bool ended = logs_.state != State::Running;
            Status status;
            if (ended) {
                status = copy_rest();
                if (status) return {};
                if (deadline == 0) deadline = mono_now() + kFinishedLogPatienceNs;
            } else if (const auto copied = copy(true); !copied) {
                status = copied.error();
            }
            if (!status) {
                const Code code = status.error().code();
                // A restarting agent may not know the allocation yet.
                const bool is_gone = code == Code::NotFound && !was_cut_off;
                was_cut_off |= code != Code::NotFound;
                if (code == Code::PermissionDenied || code == Code::InvalidArgument) return status;
                if (ended && (is_gone || logs_.state == State::Unreachable || mono_now() > deadline))
                    return status;
            }
            pause(status ? kSecond : backoff.next(), ended);
        }
        return {};
    }

    bool has_gap() const { return cursor_.has_gap(); }

 private:
    std::string path() const { return "/v1/client/fs/logs/" + logs_.alloc_id; }

    Status stream(const char* origin, int64_t offset, bool follow,
                  std::function<bool(const model::StreamFrame&)> on_frame) {
        FrameReader reader(std::move(on_frame));
        const api::QueryParams query = {{"task", logs_.task},
                                        {"type", type_},
                                        {"origin", origin},
                                        {"offset", std::to_string(offset)},
                                        {"follow", follow ? "true" : "false"}};
        DROVER_CHECK(
            client_.stream(path(), query, [&](std::string_view bytes) { return reader.feed(bytes); }));
        return reader.finish();
    }

    // Returns early if the task ends meanwhile.
    void pause(int64_t ns, bool had_ended) const {
        const int64_t end = mono_now() + ns;
        while (mono_now() < end && (had_ended || logs_.state == TaskLogs::State::Running))
            std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }

    api::Client& client_;
    const TaskLogs& logs_;
    const std::string& type_;
    const std::function<void(std::string_view)>& write_;
    LogCursor cursor_;
    bool follows_tail_ = false;  // copy_tail() has just left the cursor at the end
};

}  // namespace

int64_t LogCursor::resume() {
    resuming_ = true;
    return offset_;
}

std::string_view LogCursor::take(const model::StreamFrame& frame) {
    std::string_view data = frame.data();
    if (data.empty()) return {};
    const uint64_t file = log_file_number(frame);
    int64_t start = frame.offset() - static_cast<int64_t>(data.size());
    if (resuming_ && std::pair(file, frame.offset()) <= std::pair(file_, offset_)) return {};
    if (std::exchange(resuming_, false) && file == file_ && start < offset_) {
        data.remove_prefix(static_cast<size_t>(offset_ - start));
        start = offset_;
    }
    has_gap_ |= file == file_ ? start != offset_ : file != file_ + 1 || start != 0;
    file_ = file;
    offset_ = frame.offset();
    return data;
}

void LogCursor::move_past(const model::StreamFrame& frame) {
    file_ = log_file_number(frame);
    offset_ = frame.offset();
}

bool LogCursor::is_before(const model::StreamFrame& frame) const {
    return std::pair(file_, offset_) <
           std::pair(log_file_number(frame), frame.offset() - std::ssize(frame.data()));
}

bool LogCursor::is_at_end_of(const model::StreamFrame& frame) const {
    return log_file_number(frame) == file_ && frame.offset() == offset_;
}

Status copy_task_log(api::Client& client, const TaskLogs& logs, const std::string& type, bool follow,
                     const std::function<void(std::string_view)>& write) {
    LogCopy copy(client, logs, type, write);
    if (logs.last_lines) DROVER_CHECK(copy.copy_tail(*logs.last_lines));
    if (follow)
        DROVER_CHECK(copy.follow());
    else if (!logs.last_lines)
        DROVER_CHECK(copy.copy(false));
    if (!copy.has_gap()) return {};
    return Error(Code::OutOfRange, "log rotation removed a part before it was read");
}

}  // namespace drover::cli
