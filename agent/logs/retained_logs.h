// SPDX-License-Identifier: Apache-2.0
// The logs of batch allocations whose other files have been garbage-collected. They are plain files in
//   <alloc_dir>/.logs/<alloc ID>.<index>.<Unix time of the end>.<bytes>.<namespace>/alloc/logs
// so they need no mount, and loading reads only one directory. A directory gets its name once it is complete.
// Thread-safe. Only the methods that say so touch the disk.
#pragma once
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::agent {

struct RetentionLimits {
    int64_t age_ns = 0;  // 0 in either limit retains nothing
    uint64_t bytes = 0;
    size_t count = 100'000;
};

class RetainedLogs {
 public:
    using Indexes = std::map<std::string, uint64_t>;  // AllocModifyIndex by allocation ID
    struct Alloc {
        std::string id, namespace_name;
        uint64_t index = 0;
        int64_t ended_unix_ns = 0;
        bool held = false;  // see hold()
    };

    RetainedLogs(std::string alloc_root, RetentionLimits limits);

    bool enabled() const { return limits_.age_ns > 0 && limits_.bytes > 0; }
    const std::string& root() const { return root_; }

    // Blocking. Returns the allocations that need not be fetched from the servers again.
    Indexes load();
    // Blocking. Links or copies the log files out of the allocation's directory. Does nothing the second
    // time.
    Status add(const Alloc& alloc);
    // Returns the allocation's directory below root().
    std::optional<std::string> find(const std::string& id) const;
    // Blocking. Exempts the present logs from drop_unlisted() until they are listed again, also after a
    // restart: the servers are being restored.
    Status hold();

    // These leave the deletion of the files to sweep().
    void drop(const std::string& id);
    void drop_all();
    void drop_unlisted(const Indexes& listed);
    void enforce_limits(int64_t mono_now_ns);
    bool drop_one();  // the oldest of the namespace that uses the most space; false if there is none

    bool needs_sweep() const;
    Status sweep();  // blocking; what cannot be deleted is found again by the next load()

 private:
    struct Entry {
        std::string name;           // of its directory
        int64_t ended_mono_ns = 0;  // unaffected by later clock steps
        uint64_t bytes = 0;
        bool held = false;
    };
    using Entries = std::map<std::string, Entry>;
    struct Usage {
        uint64_t bytes = 0;
        std::set<std::pair<int64_t, const std::string*>> by_age;  // points to the keys of entries_
    };

    // These need the mutex.
    void insert(const Alloc& alloc, const std::string& name, uint64_t bytes);
    void erase(Entries::iterator entry);
    void evict(bool by_count);

    const std::string alloc_root_, root_;
    const RetentionLimits limits_;
    mutable std::mutex mutex_;
    Entries entries_;
    std::map<std::string, Usage> namespaces_;
    uint64_t bytes_ = 0;
    std::vector<std::string> dropped_;  // directory names
};

}  // namespace drover::agent
