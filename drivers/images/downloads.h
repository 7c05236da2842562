// SPDX-License-Identifier: Apache-2.0
// Downloads: fetches blobs into files on background threads, several at a time and in the given order. Each
// download continues what its file already contains, and resumes after a transient failure. A file can be
// read meanwhile, but starts over if the response proves to be encoded. It has an exclusive flock until its
// download ends.
#pragma once
#include <condition_variable>
#include <set>
#include <thread>

#include "base/fd.h"
#include "drivers/images/manifest.h"
#include "drivers/images/registry.h"

namespace drover::drivers::images {

class Downloads {
 public:
    struct Item {
        Blob blob;
        std::string path;
        std::string label;   // for errors
        UniqueFd file = {};  // opened for appending, and locked
    };

    // `bytes_max` limits all items together, since a manifest's sizes may be wrong.
    Downloads(const Registries& sources, Transfer& transfer, std::vector<Item> items, uint64_t bytes_max);
    // Cancels the transfer if a download is unfinished.
    ~Downloads();

    // Returns the first failure. A file that does not match its digest is deleted; that error is DataLoss,
    // with Retry::Yes.
    Status status() const;
    // Waits up to `timeout_ns`, and returns whether the blob is complete and verified.
    bool wait(const std::string& digest, int64_t timeout_ns) const;
    bool finished() const;
    uint64_t received_bytes() const { return received_; }
    uint64_t total_bytes() const { return total_; }

 private:
    void work();

    const Registries& sources_;
    Transfer& transfer_;
    std::vector<Item> items_;
    const uint64_t bytes_max_;
    uint64_t total_ = 0;
    std::atomic<uint64_t> received_ = 0;
    std::atomic<size_t> next_ = 0;
    mutable std::mutex mutex_;
    mutable std::condition_variable changed_;
    std::set<std::string> verified_;
    Status status_;
    std::vector<std::thread> threads_;
};

}  // namespace drover::drivers::images
