// SPDX-License-Identifier: Apache-2.0
// Decides when a node's new allocations may start. One waits for the local allocations that it replaces or
// preempts, whose CPU and memory it gets. Whatever the servers assume, it also waits for stopping copies of
// its index, and until its ports, devices, cores and single-writer volumes are free. A waiting allocation
// holds nothing. Pure.
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "model/fwd.h"

namespace drover::agent {

class StartGate {
 public:
    using Ids = std::set<std::string>;
    struct Decisions {
        std::vector<std::string> start;
        std::vector<std::string> hurry;  // their stop is now urgent, because an urgent one waits for it
    };

    // Returns true if a stopped allocation must outlast a local one, whose resources the servers charge to
    // it.
    bool has_predecessor(const model::Allocation& alloc) const;
    // Adds a new allocation. Returns why it waits, or an empty string if it starts now. `dropped` are the
    // allocations that a restore has removed from the servers' state.
    std::string add(const model::Allocation& alloc, const Ids& dropped);
    // Adds an allocation whose tasks may already run.
    void add_started(const model::Allocation& alloc);
    void mark_stopping(const std::string& id, bool urgent);
    // Marks the allocations that are missing from the servers' list as stopping.
    void mark_unlisted(const std::map<std::string, uint64_t>& list);
    // Lets a waiting allocation start, so that it can be destroyed. Returns false if it was not waiting.
    bool skip_wait(const std::string& id);
    // Removes an allocation whose tasks have all ended.
    void remove(const std::string& id);
    // Returns what follows from the changes since the last call.
    Decisions advance();

 private:
    using Claims = std::map<std::string, int64_t>;  // parts of each resource
    struct Entry {
        Claims claims;
        std::string name, gang;  // unique among all jobs
        Ids awaited = {};
        bool stopping = false;
        bool urgent = false;
    };

    Entry& insert(const model::Allocation& alloc);
    std::string busy_resource(const Entry& entry) const;
    void hold(const Entry& entry);
    void hurry_awaited(const Entry& entry, Decisions& decisions);

    std::map<std::string, Entry> entries_;
    Ids waiting_;
    Claims held_;  // by started allocations
};

}  // namespace drover::agent
