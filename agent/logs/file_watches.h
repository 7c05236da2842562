// SPDX-License-Identifier: Apache-2.0
// Wakes the readers that follow log files when a file changes. All share one thread and one inotify instance,
// since the kernel limits instances per user.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <thread>

#include "base/fd.h"
#include "base/result.h"

namespace drover::agent {

class FileWatches {
 public:
    class Watch;

    FileWatches() = default;
    ~FileWatches();  // all Watches must be destroyed first
    FileWatches(const FileWatches&) = delete;
    FileWatches& operator=(const FileWatches&) = delete;

    // Watches a file, or a directory and its entries.
    Result<std::unique_ptr<Watch>> add(const std::string& path);

 private:
    Status start();  // starts the thread on first use
    void run();
    std::vector<std::function<void()>> take_changes();
    std::vector<std::function<void()>> take_heartbeats(int* wait_ms);

    std::mutex mutex_;
    UniqueFd notify_;  // invalid if the inotify limit was reached; readers then poll on each heartbeat
    UniqueFd kick_;
    bool stopping_ = false;
    std::multimap<int, Watch*> watches_;               // by inotify watch descriptor
    std::set<std::pair<int64_t, Watch*>> heartbeats_;  // waiting watches, by heartbeat time
    std::thread thread_;
};

// One reader's subscription. Not for concurrent use.
class FileWatches::Watch {
 public:
    explicit Watch(FileWatches& all) : all_(all) {}
    ~Watch();
    // Arranges for `wake` to be called once on the watcher thread: at the next change, or after one second
    // without a change (a heartbeat). If there was already a change since the last call, returns false
    // instead, and the caller should read the file again.
    bool wait(std::function<void()> wake);
    // Returns whether the last wake-up was a heartbeat, and clears that flag.
    bool take_heartbeat();
    // Returns whether files may have been added or removed since the last call. True on the first call.
    bool take_listing_changed();
    // Returns false if inotify is not watching: the path was deleted, or a limit was reached.
    bool is_watching() const;

 private:
    friend class FileWatches;

    FileWatches& all_;
    int descriptor_ = -1;
    bool changed_ = false;
    bool listing_changed_ = true;
    bool heartbeat_ = false;
    int64_t heartbeat_at_ = 0;
    std::function<void()> wake_;
};

}  // namespace drover::agent
