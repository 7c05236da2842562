// SPDX-License-Identifier: Apache-2.0
// Transfers: files on their way to or from another process, piece by piece: saved states are larger than a
// message may be. The files have no names, so a kill leaves nothing of them. Thread-safe.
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

    // `dir`: where there is room; empty: that of temporary files.
    explicit Transfers(std::string dir) : dir_(std::move(dir)) {}

    // Returns a file filled by `write`. If that fails, as on a full disk, tries again in memory.
    Result<UniqueFd> stage(const std::function<Status(int fd)>& write) const;
    Status offer(const std::string& id, UniqueFd file, uint64_t size, int64_t now);
    // Reading the last piece ends the transfer.
    Result<std::string> read(const std::string& id, uint64_t offset, int64_t now);
    // The first piece (offset 0) makes the file; each goes where the last has ended, or where it was before.
    Status write(const std::string& id, uint64_t offset, std::string_view data, int64_t now);
    Result<UniqueFd> take(const std::string& id, uint64_t size);  // NotFound unless it has this size

    // Ends the transfer if it has been idle for minutes. Otherwise returns when to check again.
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
