// SPDX-License-Identifier: Apache-2.0
// Reads a task's log or a file as frames, and continues at the same position if the connection is lost.
#pragma once
#include <functional>
#include <string>

#include "api/client/client.h"
#include "proto/model/allocation.pb.h"

namespace drover::cli {

struct StreamStart {
    std::string origin = "start";  // or "end"
    int64_t offset = 0;
};

inline constexpr int64_t kTailLinesDefault = 10;

// Returns a number of bytes from the end that hold at least `lines` lines, or everything. `lines` must be
// positive.
Result<int64_t> span_of_lines(api::Client& client, const std::string& path, api::QueryParams query,
                              int64_t lines);

// `path` is below /v1/client/fs/logs or /v1/client/fs/stream. No data reaches `on_frame` twice. Fails if no
// server can open the stream again.
Status read_resumable_stream(api::Client& client, const std::string& path, const api::QueryParams& query,
                             StreamStart start,
                             const std::function<void(const model::StreamFrame&)>& on_frame);

}  // namespace drover::cli
