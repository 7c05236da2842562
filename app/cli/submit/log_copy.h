// SPDX-License-Identifier: Apache-2.0
// Copies one log of one task exactly once, across lost connections and log rotation.
#pragma once
#include <atomic>
#include <functional>
#include <optional>
#include <string>

#include "api/client/client.h"
#include "proto/model/allocation.pb.h"

namespace drover::cli {

// A position in a task's numbered log files.
class LogCursor {
 public:
    // Returns the offset to request. The API counts from the oldest file that still exists, so the stream
    // begins at or before this position, and take() drops what it repeats.
    int64_t resume();
    // Returns the part of the frame's data that is new, and moves past it.
    std::string_view take(const model::StreamFrame& frame);
    void move_past(const model::StreamFrame& frame);
    // Returns true if there may be output between this position and the frame.
    bool is_before(const model::StreamFrame& frame) const;
    bool is_at_end_of(const model::StreamFrame& frame) const;
    // Returns true if rotation removed output before it was read.
    bool has_gap() const { return has_gap_; }

 private:
    uint64_t file_ = 0;
    int64_t offset_ = 0;
    bool resuming_ = false;
    bool has_gap_ = false;
};

struct TaskLogs {
    enum class State {
        Running,
        Ended,
        Unreachable,  // the first error ends the copy
        Abandoned,    // the copy ends at once
    };
    std::string alloc_id;
    std::string task;
    std::optional<int64_t> last_lines;          // omits what is before these
    std::atomic<State> state = State::Running;  // set by another thread
};

// Passes the log of `type` to `write`, with an empty string for each heartbeat. With `follow`, returns when
// the task has ended and everything is copied. Fails if the copy is incomplete.
Status copy_task_log(api::Client& client, const TaskLogs& logs, const std::string& type, bool follow,
                     const std::function<void(std::string_view)>& write);

}  // namespace drover::cli
