// SPDX-License-Identifier: Apache-2.0
// Snapshot uploads and downloads in progress. They move in chunks, because a snapshot can exceed the RPC size
// limit. The temporary files are unlinked, so a crash leaves nothing behind. Thread-safe.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::server {

class Transfers {
 public:
    static constexpr size_t kChunkBytes = 1u << 20;

    // Temporary files are created in `dir`, or in the system's temporary directory if `dir` is "".
    explicit Transfers(std::string dir) : dir_(std::move(dir)) {}

    // Returns a temporary file that `write` has filled. If writing fails, for example on a full disk, tries
    // again with an in-memory file.
    Result<UniqueFd> stage(const std::function<Status(int fd)>& write) const;
    Status offer(const std::string& id, UniqueFd file, uint64_t size, int64_t now);
    // Reading the last chunk ends the transfer.
    Result<std::string> read(const std::string& id, uint64_t offset, int64_t now);
    // Writes a chunk of an upload. Offset 0 creates the file. Fails with InvalidArgument if `offset` is
    // beyond the bytes received so far.
    Status write(const std::string& id, uint64_t offset, std::string_view data, int64_t now);
    // Ends an upload and returns its file. Fails with NotFound unless exactly `size` bytes have arrived.
    Result<UniqueFd> take(const std::string& id, uint64_t size);

    // Ends the transfer if it has been idle for five minutes. Returns the time at which to check again, or
    // nullopt if the transfer no longer exists.
    std::optional<int64_t> expire(const std::string& id, int64_t now);

 private:
    struct File {
        UniqueFd fd;
        uint64_t size = 0;
        int64_t used = 0;
    };
    Result<UniqueFd> make() const;
    Result<File*> find(const std::string& id, int64_t now);

    const std::string dir_;
    std::mutex mutex_;
    std::map<std::string, File> files_;
};

}  // namespace drover::server
