// SPDX-License-Identifier: Apache-2.0
// State: everything the cluster knows, at one log index. Values are immutable and shared; a copy of a State
// is O(1) and is a snapshot. Changed only by StateWriter (fsm/), on the apply thread or on private copies
// (plan applier, dry runs). Pure.
#pragma once
#include <set>

#include "base/result.h"
#include "model/resources.h"
#include "proto/raft/feature_level.pb.h"
#include "server-lite/state/namespaces.h"
#include "server-lite/state/placements.h"
#include "server-lite/state/rows.h"

namespace drover::cmd {
class RestoreInfo;
}

namespace drover::model {
struct DeviceIdentity;
}  // namespace drover::model

namespace drover::server {

using JobId = std::pair<std::string, std::string>;  // namespace, id
using JobPtr = RowPtr<Jobs>;
using EvalPtr = RowPtr<Evals>;
using NodePtr = RowPtr<Nodes>;
using AllocPtr = RowPtr<Allocs>;
using DeploymentPtr = RowPtr<Deployments>;
using SummaryPtr = RowPtr<Summaries>;
using SubmissionPtr = RowPtr<Submissions>;
using ServicePtr = RowPtr<ServiceRegistrations>;

// Shares of a device are counted in so many parts. They are rounded down, so three thirds fit; what that
// loses is far less than a MiB.
inline constexpr int64_t kDeviceParts = 1'000'000'000;
inline int64_t device_parts(double share) {
    return share > 0 && share < 1 ? std::max<int64_t>(1, static_cast<int64_t>(share * kDeviceParts))
                                  : kDeviceParts;
}
// The namespace of a task that has a share of a device.
struct GpuTenant {
    std::string ns;
    bool isolated = false;
    friend auto operator<=>(const GpuTenant&, const GpuTenant&) = default;
};

struct HeldDevice {
    int64_t parts = 0;                                      // of all who have it
    std::shared_ptr<const model::DeviceIdentity> identity;  // as its first holder recorded it
    std::multiset<GpuTenant> tenants = {};

    // Tasks on one device can exhaust its memory or crash it, so an isolated namespace shares with no other,
    // unless the device's plugin says that this is safe.
    bool admits(const GpuTenant& tenant) const;
};

// What the allocations of one node hold, kept up to date with every change of one.
struct NodeUsage {
    model::Comparable used;
    std::multiset<std::pair<std::string, int64_t>> ports;  // (ip, port)
    std::multiset<uint32_t> cores;                         // reserved ones; twice the same is one too many
    std::map<std::string, HeldDevice> devices;             // by "vendor/type/name/id"
    std::map<uint32_t, int64_t> bound_memory_mb;           // by NUMA node: of tasks that are bound to it
    std::multiset<int64_t> devices_since;                  // when each task that has devices was placed
    int64_t allocs = 0;
    uint64_t placed_index = 0;  // last change of what is desired on the node: what its client polls for
    Placements::Ptr placements;  // that change and some before it; null when they came with a snapshot
    // Who writes to which dynamic volume: (its id, whether nobody else may).
    std::multiset<std::pair<std::string, bool>> writers;
    // Volumes of storage plugins, once for each allocation: (the plugin, the volume's key).
    std::multiset<std::pair<std::string, std::string>> csi_volumes;

    // The allocations that were placed, changed or removed after that index; nullopt: that is not known.
    std::optional<std::set<std::string>> placed_after(uint64_t index) const {
        if (placed_index != 0 && placed_index <= index) return std::set<std::string>();
        return placements ? placements->ids_after(index) : std::nullopt;
    }
    size_t writers_of(const std::string& id) const {
        return writers.count({id, false}) + writers.count({id, true});
    }
    bool may_write(const model::AllocVolume& volume) const {
        return volume.alone() ? writers_of(volume.id()) == 0
                              : !volume.writes() || !writers.contains({volume.id(), true});
    }
};
using UsagePtr = std::shared_ptr<const NodeUsage>;

// Whether an allocation holds its resources: until the client says that it has ended, unless handed over. The
// one definition for scheduler and plan applier.
bool holds_resources(const AllocRecord& record);
// Returns true for a failed member of a gang that recovers together. It holds its resources and quota until
// the scheduler replaces or stops it.
bool held_for_replacement(const AllocRecord& record);
// Whether a change of an allocation is one of what is desired on its node, and not only of what its client
// said.
bool is_placement(const AllocRecord* before, const AllocRecord* after);
void add_usage(NodeUsage& usage, const model::Allocation& alloc);
void subtract_usage(NodeUsage& usage, const model::Allocation& alloc);

struct RequestClass;  // see request_mix.h

struct State {
    uint64_t index = 0;  // of the last applied entry: what everybody sees and waits for
    // By how much it is more than in the log: a restored state may come from a longer one, and indexes
    // never go back.
    uint64_t ahead = 0;
    uint64_t restored = 0;                        // the index at which it took the place of another; 0: never
    std::array<uint64_t, kTables> table_index{};  // of the last change of each table
    std::string cluster_id;                       // a UUID
    uint64_t last_run_number = 0;

    std::shared_ptr<const cmd::FeatureLevel> features;  // null at the base level; see feature_level.h

    std::shared_ptr<const cmd::RestoreInfo> last_restore;  // may be null; see restore.h

    // When the state was imported from Nomad, in Unix ns; 0 once it is released. See rpc/hold.h.
    int64_t on_hold_since = 0;
    bool on_hold() const { return on_hold_since != 0; }

    Rows<Jobs> jobs;
    Rows<Versions> versions;
    Rows<Submissions> submissions;
    Rows<Summaries> summaries;
    Rows<Evals> evals;
    Rows<Nodes> nodes;
    Rows<Allocs> allocs;
    Rows<Deployments> deployments;
    Rows<Config> config_rows;
    Rows<ServiceRegistrations> services;
    Rows<Variables> variables;
    Rows<RootKeys> root_keys;
    Rows<Requests> requests;
    Rows<Autopilot> autopilot_rows;
    Rows<AccessPolicies> access_policies;
    Rows<AccessTokens> access_tokens;
    Rows<AccessRoles> access_roles;
    Rows<AccessBootstrap> access_bootstrap;
    Rows<SigningKeys> signing_keys;
    Rows<Namespaces> namespaces = initial_namespaces();
    Rows<Quotas> quotas;
    Rows<AuthMethods> auth_methods;
    Rows<BindingRules> binding_rules;
    Rows<OneTimeTokens> one_time_tokens;
    Rows<PeriodicLaunches> periodic_launches;
    Rows<Scaling> scaling;
    Rows<Volumes> volumes;
    Rows<CsiVolumes> csi_volumes;
    Rows<NodePools> node_pools;
    Rows<ClusterCa> cluster_ca;
    Rows<JoinTokens> join_tokens;
    Rows<Machines> machines;
    Rows<AdmissionPolicies> admission_policies;
    Rows<UsageAccounts> usage_accounts;
    Rows<Prefetches> prefetches;
    Rows<RemovedMachines> removed_machines;
    Rows<Federation> federation;
    Rows<Runs> runs;
    auto all() {
        return std::tie(jobs, versions, submissions, summaries, evals, nodes, allocs, deployments,
                        config_rows, services, variables, root_keys, requests, autopilot_rows,
                        access_policies, access_tokens, access_roles, access_bootstrap, signing_keys,
                        namespaces, quotas, auth_methods, binding_rules, one_time_tokens, periodic_launches,
                        scaling, volumes, csi_volumes, node_pools, cluster_ca, join_tokens, machines,
                        admission_policies, usage_accounts, prefetches, removed_machines, federation, runs);
    }
    template <class T>
    Rows<T>& of() {
        return std::get<Rows<T>&>(all());
    }
    template <class T>
    const Rows<T>& of() const {
        return const_cast<State*>(this)->of<T>();
    }

    Table<std::shared_ptr<const RequestClass>> request_mix;  // derived from the allocations

    // These follow from the allocations.
    Table<UsagePtr> usage;                             // by node id
    Table<std::shared_ptr<const QuotaUse>> quota_use;  // by namespace
    Table<std::shared_ptr<const QuotaUse>>
        stopping_use;  // by pair_key(namespace, node ID); see is_stopping()

    Table<int64_t> held_milligpus;  // by pair_key(namespace, submitter); see accounting.h

    Table<std::monostate> at_risk_replicas;  // see service_replicas.h

    Table<int64_t> stored_bytes;  // by namespace; see count_stored_bytes()

    Table<std::monostate> dependents;  // derived from the summaries; see dependencies.h

    uint64_t table(TableId id) const { return table_index[static_cast<size_t>(id)]; }

    JobPtr job(std::string_view ns, std::string_view id) const;
    JobPtr job_version(std::string_view ns, std::string_view id, uint64_t version) const;
    std::vector<JobPtr> job_versions(std::string_view ns, std::string_view id) const;  // newest first
    // Those that were launched of this one, or dispatched with it, in the order of their ids.
    std::vector<JobPtr> job_children(std::string_view ns, std::string_view id) const;
    // Returns the children that are not dead, in the same order, without reading the others.
    std::vector<JobPtr> unfinished_children(std::string_view ns, std::string_view id) const;
    // Returns the host volumes that the job has claimed, in the order of their IDs.
    std::vector<RowPtr<Volumes>> claimed_volumes(std::string_view ns, std::string_view id) const;
    SubmissionPtr submission(std::string_view ns, std::string_view id, uint64_t version) const;
    SummaryPtr summary(std::string_view ns, std::string_view id) const;
    EvalPtr eval(std::string_view id) const;
    NodePtr node(std::string_view id) const;
    AllocPtr alloc(std::string_view id) const;
    DeploymentPtr deployment(std::string_view id) const;
    const model::SchedulerConfiguration& config() const;
    const model::AutopilotConfiguration& autopilot() const;
    const NodeUsage& usage_of(std::string_view node_id) const;
    const QuotaUse& quota_use_of(std::string_view ns) const;
    std::vector<EvalPtr> job_evals(std::string_view ns, std::string_view id) const;
    std::vector<AllocPtr> job_allocs(std::string_view ns, std::string_view id) const;
    // The job as an allocation that is to run has it, also when it was purged; null when there is none.
    JobPtr job_of_live_alloc(std::string_view ns, std::string_view id) const;
    std::vector<AllocPtr> node_allocs(std::string_view node_id) const;
    std::vector<AllocPtr> volume_allocs(const model::HostVolume& volume) const;  // that have not ended
    std::vector<AllocPtr> eval_allocs(std::string_view eval_id) const;
    std::vector<DeploymentPtr> job_deployments(std::string_view ns, std::string_view id) const;
    DeploymentPtr latest_deployment(std::string_view ns, std::string_view id) const;
    // The log entry that did what was asked for under this id; nullopt: none, or it is forgotten by now.
    std::optional<uint64_t> done_at(std::string_view request_id) const;
    RowPtr<RootKeys> active_root_key() const;  // null: there is none yet
};
using StatePtr = std::shared_ptr<const State>;

static_assert(std::tuple_size_v<decltype(State().all())> == kTables);

// The wire's views.
// With an empty update block where the job has none: clients look into it.
model::Job full_job(const model::Job& job);
model::Allocation spelled_alloc(const AllocRecord& record);  // with its scores as the API has them
model::Allocation full_alloc(const AllocRecord& record);     // and with its job
model::AllocationListStub alloc_stub(const AllocRecord& record);

bool node_ready(const model::Node& node);  // ready, eligible and not draining
bool is_cut_off(const model::Node* node);  // gone, down or disconnected
bool is_gone(const State& state, const std::string& node_id);  // unknown or down

}  // namespace drover::server
