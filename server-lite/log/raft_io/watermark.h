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
    bool voted = false;  // whether the server has voted in that term
    uint64_t last_index = 0;
    uint64_t last_term = 0;  // 0: unknown
    uint64_t applied = 0;
    bool exact = false;       // no entry after `applied` was ever applied
    bool recovering = false;  // the storage may have lost votes or acknowledged entries

    friend bool operator==(const Watermark&, const Watermark&) = default;
};

class WatermarkFile {
 public:
    explicit WatermarkFile(std::string path);
    ~WatermarkFile();
    WatermarkFile(const WatermarkFile&) = delete;
    WatermarkFile& operator=(const WatermarkFile&) = delete;

    const std::string& path() const { return path_; }
    // Returns the stored watermark, or nullopt if there is none. Sets `recovering` if the file is a copy or
    // is damaged. Clears `exact` if the file was still open when the host went down.
    Result<std::optional<Watermark>> read() const;
    // Overwrites the file. Syncs it only on the first write, when last_index decreases, or when `recovering`
    // changes.
    Status write(const Watermark& mark);
    void sync() const;  // thread-safe

 private:
    Status overwrite(const Watermark& mark, uint64_t boot, bool durable) const;

    const std::string path_;
    const uint64_t boot_;
    UniqueFd fd_;
    uint64_t identity_ = 0;
    std::optional<Watermark> written_;
};

}  // namespace drover::server::raft
