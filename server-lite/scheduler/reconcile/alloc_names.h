// SPDX-License-Identifier: Apache-2.0
// Assigns allocation names, `<job>.<group>[<index>]`, lowest free index first. Used by the reconciler. Pure.
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "server-lite/scheduler/place/placer.h"

namespace drover::server {

class Fallback;

void sort_by_index(std::vector<AllocPtr>& records);
// Puts failed allocations first, then those of withheld versions, then those whose name a better one has too,
// and then the highest indexes.
void sort_for_stopping(std::vector<AllocPtr>& records, const Fallback& fallback);

class AllocNames {
 public:
    AllocNames(const std::string& job, const std::string& group, int64_t count);
    void take(const std::string& name);
    bool take_if_free(const std::string& name);
    // Takes an index that needs no allocation; cheaper than take(). Returns false if it was not free.
    bool finish(int64_t index);
    void free(const std::string& name);
    std::string next();  // returns the lowest free name; restarts at index 0 when all are taken
    // Returns names for canaries, without reserving them. The names of the allocations in `replaced` are used
    // first, so that each name is unique after promotion, then free ones, and then those in `unreachable`.
    // Indexes from `new_count` on come last.
    std::vector<std::string> for_canaries(size_t wanted, const AllocSet& existing,
                                          const std::vector<AllocPtr>& replaced,
                                          const std::vector<AllocPtr>& unreachable, int64_t new_count) const;

 private:
    std::string name(int64_t index) const;
    bool is_free(int64_t index) const;
    std::string assign(int64_t index);

    std::string prefix_;
    int64_t count_;
    int64_t free_from_ = 0;  // all lower indexes are in use
    int64_t wrapped_ = 0;
    std::map<int64_t, int> used_;
    std::vector<bool> finished_;  // by index; empty if there are none
};

}  // namespace drover::server
