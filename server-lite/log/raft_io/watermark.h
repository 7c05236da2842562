// SPDX-License-Identifier: Apache-2.0
// The watermark file records how far a server's log has come, outside the log, so that RaftStore notices a
// log that has lost writes or was restored from a copy.
//
// It is one checksummed line of fixed length, overwritten in place. Progress is written without a sync, so it
// survives the process but may lag after a power failure. It never claims more than the log has.
#pragma once
#include <optional>
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::server::raft {

struct Watermark {
    uint64_t term = 0;
    bool voted = false;  // in that term
    uint64_t last_index = 0;
    uint64_t last_term = 0;  // 0: unknown
    uint64_t applied = 0;
    bool exact = false;       // no later entry was ever applied
    bool recovering = false;  // as in HardState

    friend bool operator==(const Watermark&, const Watermark&) = default;
};

class WatermarkFile {
 public:
    explicit WatermarkFile(std::string path);
    ~WatermarkFile();
    WatermarkFile(const WatermarkFile&) = delete;
    WatermarkFile& operator=(const WatermarkFile&) = delete;

    const std::string& path() const { return path_; }
    // Empty if there is none. A copied or damaged file reads as `recovering`. One that was still open when
    // the host went down is not `exact`.
    Result<std::optional<Watermark>> read() const;
    // Syncs unless the change is plain progress.
    Status write(const Watermark& mark);
    void sync() const;  // any thread

 private:
    Status overwrite(const Watermark& mark, uint64_t boot, bool durable) const;

    const std::string path_;
    const uint64_t boot_;
    UniqueFd fd_;
    uint64_t identity_ = 0;
    std::optional<Watermark> written_;
};

}  // namespace drover::server::raft
