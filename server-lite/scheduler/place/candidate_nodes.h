// SPDX-License-Identifier: Apache-2.0
// The nodes that a job can be placed on, each with its usage under the plan so far. The order is shuffled by
// the seed, and the first of several equally good nodes wins. Pure.
#pragma once
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server-lite/scheduler/hardware/node_cache.h"
#include "server-lite/scheduler/place/seeded.h"

namespace drover::server {

struct FutureStart;

struct CandidateNode {
    NodePtr node;
    model::Comparable available;
    int64_t allocs_max;
    size_t kind;               // in the NodeCache; set only for eligible nodes
    const Hardware* hardware;  // owned by the NodeCache
    const NodeUsage* usage;    // includes the plan so far
    bool has_gpus = false;
    std::map<std::string, int64_t> job_groups = {};  // allocations of this job, by group
    std::unique_ptr<NodeUsage> own_usage = nullptr;  // a copy, for the few nodes that the plan changes
    int64_t reserved_from = 0;  // the start of the last reservation that `usage` includes
    bool drain_ahead = false;   // an announced drain would interrupt the job
    bool disk_pressure = false;
    const model::NodeConditions* conditions = nullptr;  // owned by the NodeCache
    const char* closed = nullptr;                       // why the node takes no new allocation of the job

    const std::string& id() const { return node->id(); }
    bool reserved() const { return reserved_from != 0; }
    NodeUsage& change_usage() {
        if (!own_usage) usage = (own_usage = std::make_unique<NodeUsage>(*usage)).get();
        return *own_usage;
    }
};

// Indexes below size() are the eligible nodes: ready, and in the job's pool and datacenters. The other nodes
// that run the job's allocations follow them, because those allocations can be updated in place.
class CandidateNodes {
 public:
    CandidateNodes(const State& state, const model::Job& job, Seeded& seeded, int64_t now,
                   const FutureStart* future);

    size_t size() const { return eligible_.size(); }
    const std::vector<NodePtr>& eligible() const { return eligible_; }
    CandidateNode& operator[](size_t at) { return all_[at]; }
    const CandidateNode& operator[](size_t at) const { return all_[at]; }
    // Returns null if the node is not eligible and has none of the job's allocations.
    const CandidateNode* find(std::string_view node_id) const;
    CandidateNode* find(std::string_view node_id);
    size_t index_of(const CandidateNode& node) const { return static_cast<size_t>(&node - all_.data()); }
    bool is_eligible(const CandidateNode& node) const { return index_of(node) < size(); }

    const NodeCache& cache() const { return *cache_; }
    bool any_gpus() const { return any_gpus_; }                              // among the eligible nodes
    const std::vector<AllocPtr>& job_allocs() const { return job_allocs_; }  // before the plan
    // Writes the job's pool, its size, and the number of eligible nodes per datacenter.
    void put_counts(model::AllocationMetric& metric) const;

    // IDs of the allocations that a forecast treats as ended. No node's usage includes them.
    const std::set<std::string>& vacated() const { return vacated_; }
    void mark_vacated(const std::string& alloc_id) { vacated_.insert(alloc_id); }

 private:
    void add_eligible(const State& state, Seeded& seeded, const FutureStart* future);
    void apply_announced_drains(int64_t now, int64_t start);
    void add_ineligible(const State& state);

    const model::Job& job_;
    std::shared_ptr<const NodeCache> cache_;
    std::vector<AllocPtr> job_allocs_;
    std::vector<NodePtr> eligible_;
    std::vector<CandidateNode> all_;
    std::vector<std::pair<std::string_view, size_t>> by_id_;  // indexes into all_, sorted by node ID
    std::vector<size_t> announced_;                           // likewise, of the nodes with a maintenance
    std::map<std::string, int64_t> eligible_by_datacenter_;
    int64_t in_pool_ = 0;
    bool any_gpus_ = false;
    std::set<std::string> vacated_;
};

}  // namespace drover::server
