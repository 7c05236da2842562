// SPDX-License-Identifier: Apache-2.0
#include "cli/alloc/resumable_stream.h"

#include "api/client/request_failure.h"
#include "cli/alloc/frames.h"
#include "cli/submit/log_copy.h"

namespace drover::cli {

Status read_resumable_stream(api::Client& client, const std::string& path, const api::QueryParams& query,
                             StreamStart start,
                             const std::function<void(const model::StreamFrame&)>& on_frame) {
    const bool is_log = path.starts_with("/v1/client/fs/logs/");  // which consists of numbered files
    LogCursor cursor;
    for (bool has_position = false;;) {
        auto positioned = query;
        positioned.insert(positioned.end(),
                          {{"origin", start.origin}, {"offset", std::to_string(start.offset)}});
        bool has_progressed = false;
        FrameReader reader([&](const model::StreamFrame& frame) {
            auto fresh = frame;
            if (is_log) fresh.set_data(std::string(cursor.take(frame)));
            if (fresh.data().empty() && !frame.data().empty()) return true;
            if (!frame.data().empty() || !frame.file_event().empty()) {
                has_position = true;
                start = {"start", frame.offset()};
            }
            has_progressed = true;
            on_frame(fresh);
            return true;
        });
        auto ended =
            client.stream(path, positioned, [&](std::string_view bytes) { return reader.feed(bytes); });
        if (ended) return reader.finish();
        if (!has_progressed || !ended.error().detail<api::NoResponse>()) return ended;
        if (has_position && is_log) start.offset = cursor.resume();
        // A tail that has returned nothing was of an empty file, so all that exists now is new.
        if (!has_position && start.origin == "end" && start.offset > 0) start = {};
    }
}

}  // namespace drover::cli
