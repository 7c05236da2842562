// SPDX-License-Identifier: Apache-2.0
#include "cli/alloc/resumable_stream.h"

#include "api/client/request_failure.h"
#include "cli/alloc/frames.h"
#include "cli/submit/log_copy.h"

namespace drover::cli {

Result<int64_t> span_of_lines(api::Client& client, const std::string& path, api::QueryParams query,
                              int64_t lines) {
    constexpr int64_t kBytesPerLine = 120, kSpanMax = 64 << 20;
    query.insert(query.end(), {{"follow", "false"}, {"origin", "end"}, {"offset", ""}});
    for (int64_t span = lines * kBytesPerLine;; span *= 8) {
        query.back().second = std::to_string(span);
        int64_t bytes = 0;
        int64_t newlines = 0;
        FrameReader reader([&](const model::StreamFrame& frame) {
            bytes += static_cast<int64_t>(frame.data().size());
            newlines += std::count(frame.data().begin(), frame.data().end(), '\n');
            return true;
        });
        DROVER_CHECK(client.stream(path, query, [&](std::string_view piece) { return reader.feed(piece); }));
        DROVER_CHECK(reader.finish());
        if (newlines > lines || bytes < span || span >= kSpanMax) return span;
    }
}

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
