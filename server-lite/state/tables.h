// SPDX-License-Identifier: Apache-2.0
// Declares the tables of the state. Secondary indexes (rows.h), snapshot records (fsm/snapshot.cpp), blocking
// queries (state_store.h) and the event stream all derive from these declarations.
// docs/internals/contributing.md explains how to add a table.
//
//   Row            the row type; immutable once stored
//   kId            position in State::table_index, which snapshots store
//   kRecord        field number in SnapshotRecord
//   key(row)       the primary key
//   Group, groups  the secondary indexes, and a row's value in each
//   kTopic         the event topic
//   event_keys     the IDs that subscribers can filter by, the row's own first
//   kEmitsRemoval  whether a removal is an event; false if only garbage collection removes rows
#pragma once
#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "proto/model/admission.pb.h"
#include "proto/model/autopilot.pb.h"
#include "proto/model/csi.pb.h"
#include "proto/model/host_volume.pb.h"
#include "proto/model/login.pb.h"
#include "proto/model/model.pb.h"
#include "proto/model/quota.pb.h"
#include "proto/model/run.pb.h"
#include "proto/model/scaling.pb.h"
#include "proto/raft/access.pb.h"
#include "proto/raft/accounting.pb.h"
#include "proto/raft/cluster_ca.pb.h"
#include "proto/raft/launch.pb.h"
#include "proto/raft/request.pb.h"
#include "proto/raft/signing.pb.h"
#include "proto/raft/variable.pb.h"
#include "server-lite/state/alloc_record.h"

namespace drover::server {

std::string pair_key(std::string_view a, std::string_view b);  // joins a and b with a NUL byte
std::string job_key(std::string_view ns, std::string_view id);
std::string version_key(std::string_view ns, std::string_view id, uint64_t version);
// A secondary index value that sorts by `partition`, usually a namespace, and then by log index.
std::string ordered_key(std::string_view partition, uint64_t index);
// An ordered_key() that sorts later times first.
std::string newest_first_key(std::string_view partition, int64_t time);

enum class TableId {
    Jobs,
    Versions,
    Submissions,
    Summaries,
    Evals,
    Nodes,
    Allocs,
    Deployments,
    Config,
    ServiceRegistrations,
    Variables,
    RootKeys,
    Requests,
    Autopilot,
    AccessPolicies,
    AccessTokens,
    AccessRoles,
    AccessBootstrap,
    SigningKeys,
    Namespaces,
    Quotas,
    AuthMethods,
    BindingRules,
    OneTimeTokens,
    PeriodicLaunches,
    Scaling,
    Volumes,
    CsiVolumes,
    NodePools,
    ClusterCa,
    JoinTokens,
    Machines,
    AdmissionPolicies,
    UsageAccounts,
    Prefetches,
    RemovedMachines,
    Federation,
    Runs
};

// Defaults for a table: no secondary indexes and no events.
template <class R, TableId Id, int Record = static_cast<int>(Id) + 3>
struct TableOf {
    using Row = R;
    static constexpr TableId kId = Id;
    static constexpr int kRecord = Record;
    enum Group : size_t {};
    static std::array<std::string, 0> groups(const R&) { return {}; }
    static constexpr bool kEmitsRemoval = false;
};
using EventKeys = std::vector<std::string>;

struct Jobs : TableOf<model::Job, TableId::Jobs> {
    static std::string key(const Row& job) { return job_key(job.namespace_(), job.id()); }
    enum Group : size_t { ByChange, ByIdempotencyToken, ByStatus, BySubmitTime };
    // BySubmitTime orders runs (runs.h), newest first. Other jobs have an empty value.
    static std::array<std::string, 4> groups(const Row& job);
    // In ByChange, child jobs have their own partition: the namespace followed by this suffix.
    static constexpr char kChildren = '/';
    static std::string token_key(std::string_view ns, std::string_view parent, std::string_view token);
    static constexpr std::string_view kTopic = "Job";
    static constexpr bool kEmitsRemoval = true;
    static EventKeys event_keys(const Row& job) { return {job.id()}; }
};

// The retained job versions, including the current one. Each job's versions sort oldest first.
struct Versions : TableOf<model::Job, TableId::Versions> {
    static std::string key(const Row& job) { return version_key(job.namespace_(), job.id(), job.version()); }
    enum Group : size_t { ByJob };
    static std::array<std::string, 1> groups(const Row& job) { return {Jobs::key(job)}; }
};

// The source file of each job version.
struct Submissions : TableOf<model::JobSubmission, TableId::Submissions> {
    static std::string key(const Row& of) { return version_key(of.namespace_(), of.job_id(), of.version()); }
};

struct Summaries : TableOf<model::JobSummary, TableId::Summaries> {
    static std::string key(const Row& summary) { return job_key(summary.namespace_(), summary.job_id()); }
};

struct Evals : TableOf<model::Evaluation, TableId::Evals> {
    static std::string key(const Row& eval) { return eval.id(); }
    enum Group : size_t { ByJob, ByCreation };
    static std::array<std::string, 2> groups(const Row& eval) {
        return {job_key(eval.namespace_(), eval.job_id()),
                ordered_key(eval.namespace_(), eval.create_index())};
    }
    static constexpr std::string_view kTopic = "Evaluation";
    static EventKeys event_keys(const Row& eval) { return {eval.id(), eval.job_id(), eval.deployment_id()}; }
};

struct Nodes : TableOf<model::Node, TableId::Nodes> {
    static std::string key(const Row& node) { return node.id(); }
    enum Group : size_t { BySecret, ByCsiSignature, ByAwaited, ByKeepsAllocs, ByOwesServices };
    static constexpr char kYes[] = "yes";  // the only value in the last three; see restore.h
    // Returns a value that is equal for nodes that count alike in csi_plugin_totals().
    static std::string csi_signature(const Row& node);
    static std::array<std::string, 5> groups(const Row& node) {
        return {node.secret_id(), csi_signature(node), node.restore().awaited() ? kYes : "",
                node.restore().kept().empty() ? "" : kYes, node.restore().owes_services() ? kYes : ""};
    }
    static constexpr std::string_view kTopic = "Node";
    static constexpr bool kEmitsRemoval = true;
    static EventKeys event_keys(const Row& node) { return {node.id()}; }
};

struct Allocs : TableOf<AllocRecord, TableId::Allocs> {
    static std::string key(const Row& record) { return std::string(record.brief.id); }
    enum Group : size_t { ByJob, ByNode, ByEval, ByCreation };
    static std::array<std::string, 4> groups(const Row& record) {
        const auto& alloc = record.brief;
        return {job_key(alloc.ns, alloc.job_id), std::string(alloc.node_id), std::string(alloc.eval_id),
                ordered_key(alloc.ns, alloc.create_index)};
    }
    static constexpr std::string_view kTopic = "Allocation";
    static EventKeys event_keys(const Row& record) {
        return {key(record), std::string(record.brief.job_id), std::string(record.brief.deployment_id)};
    }
};

struct Deployments : TableOf<model::Deployment, TableId::Deployments> {
    static std::string key(const Row& deployment) { return deployment.id(); }
    enum Group : size_t { ByJob, ByCreation };
    static std::array<std::string, 2> groups(const Row& deployment) {
        return {job_key(deployment.namespace_(), deployment.job_id()),
                ordered_key(deployment.namespace_(), deployment.create_index())};
    }
    static constexpr std::string_view kTopic = "Deployment";
    static EventKeys event_keys(const Row& deployment) { return {deployment.id(), deployment.job_id()}; }
};

// This table has a single row.
struct Config : TableOf<model::SchedulerConfiguration, TableId::Config> {
    static std::string key(const Row&) { return {}; }
};

// Service instances, by ID.
struct ServiceRegistrations : TableOf<model::ServiceRegistration, TableId::ServiceRegistrations> {
    static std::string key(const Row& service) { return service.id(); }
    enum Group : size_t { ByName, ByJob, ByAlloc, ByNode, ByNamespace };
    static std::array<std::string, 5> groups(const Row& service) {
        return {pair_key(service.namespace_(), service.service_name()),
                job_key(service.namespace_(), service.job_id()), service.alloc_id(), service.node_id(),
                service.namespace_()};
    }
    static constexpr std::string_view kTopic = "Service";
    static constexpr bool kEmitsRemoval = true;
    static EventKeys event_keys(const Row& service) {
        return {service.id(), service.job_id(), service.service_name()};
    }
};

// Variables. Their key-value items are stored encrypted; keyring/ has the encryption code.
struct Variables : TableOf<cmd::StoredVariable, TableId::Variables> {
    static std::string key(const Row& of) { return pair_key(of.meta().namespace_(), of.meta().path()); }
    enum Group : size_t { ByRootKey };
    static std::array<std::string, 1> groups(const Row& variable) { return {variable.key_id()}; }
    static constexpr std::string_view kTopic = "Variable";
    static EventKeys event_keys(const Row& variable) { return {variable.meta().path()}; }
};

struct RootKeys : TableOf<model::RootKeyMeta, TableId::RootKeys> {
    static std::string key(const Row& key) { return key.key_id(); }
};

// IDs of applied requests, oldest first, to deduplicate retries.
struct Requests : TableOf<cmd::DoneRequest, TableId::Requests> {
    static std::string key(const Row& done) { return fmt::format("{:016x}", done.index()); }
    enum Group : size_t { ById };
    static std::array<std::string, 1> groups(const Row& done) { return {done.request_id()}; }
};

// This table has a single row.
struct Autopilot : TableOf<model::AutopilotConfiguration, TableId::Autopilot> {
    static std::string key(const Row&) { return {}; }
};

struct AccessPolicies : TableOf<model::ACLPolicy, TableId::AccessPolicies> {
    static std::string key(const Row& policy) { return policy.name(); }
};

struct AccessTokens : TableOf<model::ACLToken, TableId::AccessTokens> {
    static std::string key(const Row& token) { return token.accessor_id(); }
    enum Group : size_t { BySecret, ByCreation };
    static std::array<std::string, 2> groups(const Row& token) {
        return {token.secret_id(), ordered_key("", token.create_index())};
    }
};

struct AccessRoles : TableOf<model::ACLRole, TableId::AccessRoles> {
    static std::string key(const Row& role) { return role.id(); }
    enum Group : size_t { ByName };
    static std::array<std::string, 1> groups(const Row& role) { return {role.name()}; }
};

// This table is empty until ACLs are bootstrapped, and has a single row afterwards.
struct AccessBootstrap : TableOf<cmd::AccessBootstrap, TableId::AccessBootstrap> {
    static std::string key(const Row&) { return {}; }
};

struct SigningKeys : TableOf<cmd::SigningKey, TableId::SigningKeys> {
    static std::string key(const Row& key) { return key.key_id(); }
    // The associated data with which root key `id` encrypts its signing key.
    static std::string aad(std::string_view id) { return pair_key("signing key", id); }
};

struct Namespaces : TableOf<model::Namespace, TableId::Namespaces, 22> {
    static std::string key(const Row& one) { return one.name(); }
    enum Group : size_t { ByQuota };
    static std::array<std::string, 1> groups(const Row& one) { return {one.quota()}; }
};

struct Quotas : TableOf<model::QuotaSpec, TableId::Quotas, 23> {
    static std::string key(const Row& quota) { return quota.name(); }
};

struct AuthMethods : TableOf<model::ACLAuthMethod, TableId::AuthMethods, 24> {
    static std::string key(const Row& method) { return method.name(); }
};

struct BindingRules : TableOf<model::ACLBindingRule, TableId::BindingRules, 25> {
    static std::string key(const Row& rule) { return rule.id(); }
    enum Group : size_t { ByMethod };
    static std::array<std::string, 1> groups(const Row& rule) { return {rule.auth_method()}; }
};

// One-time tokens. Each ACL token has at most one.
struct OneTimeTokens : TableOf<model::OneTimeToken, TableId::OneTimeTokens, 26> {
    static std::string key(const Row& token) { return token.accessor_id(); }
    enum Group : size_t { BySecret };
    static std::array<std::string, 1> groups(const Row& token) { return {token.one_time_secret_id()}; }
};

// The last launch time of each periodic job.
struct PeriodicLaunches : TableOf<cmd::PeriodicLaunch, TableId::PeriodicLaunches, 27> {
    static std::string key(const Row& launch) { return job_key(launch.namespace_(), launch.job_id()); }
};

// The recent scaling events of each job.
struct Scaling : TableOf<model::ScalingHistory, TableId::Scaling, 28> {
    static std::string key(const Row& history) { return job_key(history.namespace_(), history.job_id()); }
};

// Host volumes that were created or registered through the API.
struct Volumes : TableOf<model::HostVolume, TableId::Volumes, 29> {
    static std::string key(const Row& volume) { return volume.id(); }
    enum Group : size_t { ByNode, ByName, ByNamespace, ByClaimant };
    // Returns the key of the job that has all of the volume's claims, kSeveralJobs, or "" without claims.
    static std::string claimant(const Row& volume);
    static constexpr std::string_view kSeveralJobs = "several";
    static std::array<std::string, 4> groups(const Row& volume) {
        return {volume.node_id(), pair_key(volume.namespace_(), volume.name()), volume.namespace_(),
                claimant(volume)};
    }
};

// CSI volumes, with their claims and attachments.
struct CsiVolumes : TableOf<model::CSIVolume, TableId::CsiVolumes, 30> {
    static std::string key(const Row& volume) { return pair_key(volume.namespace_(), volume.id()); }
    enum Group : size_t { ByPlugin };
    static std::array<std::string, 1> groups(const Row& volume) { return {volume.plugin_id()}; }
    static constexpr std::string_view kTopic = "CSIVolume";
    static constexpr bool kEmitsRemoval = true;
    static EventKeys event_keys(const Row& volume) {
        return {volume.id(), volume.name(), volume.plugin_id()};
    }
};

// Node pools, except the built-in ones; see node_pools.h.
struct NodePools : TableOf<model::NodePool, TableId::NodePools, 31> {
    static std::string key(const Row& pool) { return pool.name(); }
    static constexpr std::string_view kTopic = "NodePool";
    static constexpr bool kEmitsRemoval = true;
    static EventKeys event_keys(const Row& pool) { return {pool.name()}; }
};

// At most one row, with an empty key.
struct ClusterCa : TableOf<cmd::StoredCA, TableId::ClusterCa, 32> {
    static std::string key(const Row& /*ca*/) { return ""; }
};

struct JoinTokens : TableOf<cluster::JoinToken, TableId::JoinTokens, 33> {
    static std::string key(const Row& token) { return token.id(); }
};

// The machines that joined with a token. A row outlives the garbage collection of its node, but not a purge.
struct Machines : TableOf<cluster::Machine, TableId::Machines, 34> {
    static std::string key(const Row& machine) { return machine.id(); }
    enum Group : size_t { ByRole };
    static std::array<std::string, 1> groups(const Row& machine) { return {machine.role()}; }
};

struct AdmissionPolicies : TableOf<model::AdmissionPolicy, TableId::AdmissionPolicies, 35> {
    static std::string key(const Row& policy) { return policy.name(); }
};

// Resource usage by namespace, job and user; see accounting.h. A namespace's total sorts first, and then its
// users, because no job ID begins with a NUL byte.
struct UsageAccounts : TableOf<cmd::UsageAccount, TableId::UsageAccounts> {
    static std::string key(const Row& account) {
        return account.user().empty() ? job_key(account.namespace_(), account.job_id())
                                      : users_prefix(account.namespace_()) + account.user();
    }
    static std::string users_prefix(std::string_view ns) { return pair_key(job_key(ns, ""), ""); }
    // Idle jobs sort by namespace and last use. Other accounts have one of the values below.
    enum Group : size_t { ByActivity };
    static constexpr std::string_view kTotals = "total", kUsers = "user", kActiveJobs = "active";
    static std::array<std::string, 1> groups(const Row& account) {
        if (account.job_id().empty()) return {std::string(account.user().empty() ? kTotals : kUsers)};
        if (account.millicores() > 0) return {std::string(kActiveJobs)};
        return {ordered_key(account.namespace_(), static_cast<uint64_t>(account.settled_at()))};
    }
};

// Image pulls that updates wait for, by the ID of the running allocation; see scheduler/prefetch.h.
struct Prefetches : TableOf<model::Prefetch, TableId::Prefetches> {
    static std::string key(const Row& prefetch) { return prefetch.replacement().previous_allocation(); }
    enum Group : size_t { ByJob, ByNode, ByPreviousNode };
    static std::array<std::string, 3> groups(const Row& prefetch) {
        const auto& alloc = prefetch.replacement();
        return {job_key(alloc.namespace_(), alloc.job_id()), alloc.node_id(), prefetch.previous_node_id()};
    }
};

// The last removal of each machine; see removals.h. A row stays if its machine joins again.
struct RemovedMachines : TableOf<cluster::RemovedMachine, TableId::RemovedMachines> {
    static std::string key(const Row& machine) { return machine.id(); }
    enum Group : size_t { ByRole };
    static std::array<std::string, 1> groups(const Row& machine) { return {machine.role()}; }
};

// At most one row, with an empty key.
struct Federation : TableOf<cmd::StoredFederation, TableId::Federation> {
    static std::string key(const Row& /*federation*/) { return ""; }
};

// The records of finished batch jobs, which outlive the jobs; see runs.h. A namespace's records sort oldest
// first.
struct Runs : TableOf<model::Run, TableId::Runs> {
    static std::string key(const Row& run) { return ordered_key(run.namespace_(), run.sequence()); }
    enum Group : size_t { ByJob, BySubmitTime };
    static std::array<std::string, 2> groups(const Row& run) {
        return {job_key(run.namespace_(), run.job_id()),
                newest_first_key(run.namespace_(), run.submit_time())};
    }
};

// All tables of the state, in the order of their TableId values.
using Tables = std::tuple<Jobs, Versions, Submissions, Summaries, Evals, Nodes, Allocs, Deployments, Config,
                          ServiceRegistrations, Variables, RootKeys, Requests, Autopilot, AccessPolicies,
                          AccessTokens, AccessRoles, AccessBootstrap, SigningKeys, Namespaces, Quotas,
                          AuthMethods, BindingRules, OneTimeTokens, PeriodicLaunches, Scaling, Volumes,
                          CsiVolumes, NodePools, ClusterCa, JoinTokens, Machines, AdmissionPolicies,
                          UsageAccounts, Prefetches, RemovedMachines, Federation, Runs>;
inline constexpr size_t kTables = std::tuple_size_v<Tables>;

// Calls fn(T()) for each table declaration T.
template <class Fn>
void each_table(Fn&& fn) {
    std::apply([&](auto... table) { (fn(table), ...); }, Tables());
}

template <class T>
concept HasEvents = requires { T::kTopic; };

}  // namespace drover::server
