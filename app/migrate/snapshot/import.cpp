// SPDX-License-Identifier: Apache-2.0
// See import.h.
#include "migrate/snapshot/import.h"

#include <fcntl.h>

#include "acl/policy_parser.h"
#include "base/fd.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "crypto/digest.h"
#include "migrate/snapshot/consul_blocks.h"
#include "migrate/snapshot/secrets.h"
#include "migrate/snapshot/volumes.h"
#include "model/equal.h"
#include "model/feature_level.h"
#include "model/status.h"
#include "server-lite/fsm/state_writer.h"
#include "server-lite/state/node_pools.h"

namespace drover::migrate {
namespace {

enum class RecordType {
    Node = 0,
    Job = 1,
    TableIndex = 2,
    Evaluation = 3,
    Allocation = 4,
    TimeTable = 5,
    PeriodicLaunch = 6,
    JobSummary = 7,
    VaultAccessor = 8,
    JobVersion = 9,
    Deployment = 10,
    Policy = 11,
    Token = 12,
    SchedulerConfig = 13,
    ClusterId = 14,
    ConsulAccessor = 15,
    ScalingPolicy = 16,
    CsiPlugin = 17,
    CsiVolume = 18,
    ScalingEvents = 19,
    EventSink = 20,
    Service = 21,
    Variable = 22,
    VariableUsage = 23,
    RootKeyMetadata = 24,
    Role = 25,
    AuthMethod = 26,
    BindingRule = 27,
    NodePool = 28,
    Submission = 29,
    RootKey = 30,
    HostVolume = 31,
    Namespace = 64,
};

// Adjusts a row, and returns false if drover does not store it.
bool prepare_row(google::protobuf::Message& /*row*/) {
    return true;
}
bool prepare_row(model::Node& node) {
    node.set_drain(node.has_drain_strategy());
    return true;
}
bool prepare_row(model::Evaluation& eval) {
    return eval.type() != model::kJobTypeCore;  // Nomad's garbage collection
}
bool prepare_row(model::NodePool& pool) {
    if (pool.node_identity_ttl() == 0) pool.set_node_identity_ttl(server::kDefaultNodeIdentityTtl);
    return !server::is_built_in_pool(pool.name());
}

// Stores the role names in each token. Nomad looks them up on every read.
void name_token_roles(Import& to) {
    const auto tokens = to.state.access_tokens;
    tokens.each([&](std::string_view, const auto& stored) {
        auto token = *stored;
        token.clear_roles();
        for (auto link : stored->roles()) {
            const auto role = to.state.access_roles.get(link.id());
            if (!role) continue;
            link.set_name(role->name());
            *token.add_roles() = link;
        }
        to.put<server::AccessTokens>(std::move(token));
    });
}

std::map<std::string, size_t> count_objects(const server::State& state) {
    return {{"ACL auth methods", state.auth_methods.size()},
            {"ACL binding rules", state.binding_rules.size()},
            {"ACL policies", state.access_policies.size()},
            {"ACL roles", state.access_roles.size()},
            {"ACL tokens", state.access_tokens.size()},
            {"Allocations", state.allocs.size()},
            {"CSI volumes", state.csi_volumes.size()},
            {"Deployments", state.deployments.size()},
            {"Evaluations", state.evals.size()},
            {"Host volumes", state.volumes.size()},
            {"Job sources", state.submissions.size()},
            {"Job versions", state.versions.size()},
            {"Jobs", state.jobs.size()},
            {"Namespaces", state.namespaces.size()},
            {"Node pools", state.node_pools.size()},
            {"Nodes", state.nodes.size()},
            {"Root keys", state.root_keys.size()},
            {"Service instances", state.services.size()},
            {"Signing keys", state.signing_keys.size()},
            {"Variables", state.variables.size()}};
}

}  // namespace

template <class Table>
Status Importer::add_row(const Record& record) {
    typename Table::Row row;
    DROVER_CHECK(fill_message(record, row, &import_.lost_fields));
    if (prepare_row(row)) import_.put<Table>(std::move(row));
    return {};
}

server::JobPtr Importer::intern(model::Job job) {
    auto& shared = jobs_[crypto::sha256(model::stable_bytes(job))];
    if (!shared) shared = std::make_shared<const model::Job>(std::move(job));
    return shared;
}

template <class Table>
Status Importer::add_job(const Record& record) {
    model::Job job;
    DROVER_CHECK(fill_message(record, job, &import_.lost_fields));
    import_.state.of<Table>().put(intern(std::move(job)));
    return {};
}

Status Importer::add_alloc(const Record& record) {
    model::Allocation alloc;
    DROVER_CHECK(fill_message(record, alloc, &import_.lost_fields));
    if (!alloc.has_job()) {
        import_.report.losses.insert(fmt::format("Allocation {}, which has no job.", alloc.id()));
        return {};
    }
    const auto job = intern(std::move(*alloc.mutable_job()));
    alloc.clear_job();
    import_.state.allocs.put(std::make_shared<server::AllocRecord>(server::packed_alloc(alloc), job, false));
    return {};
}

Status Importer::add_policy(Record& record) {
    record.erase("RulesJSON");  // a cache, which Nomad does not always fill
    model::ACLPolicy policy;
    DROVER_CHECK(fill_message(record, policy, &import_.lost_fields));
    // An unreadable policy is fatal: dropping its deny rules would widen access.
    DROVER_TRY(*policy.mutable_rules_json(),
               acl::parse_policy(policy.rules(), policy.name())
                   .context(fmt::format("correct ACL policy {:?} in Nomad", policy.name())));
    import_.put<server::AccessPolicies>(std::move(policy));
    return {};
}

void Importer::expect_fields(std::string_view type, const Record& record,
                             const std::set<std::string_view>& known) {
    for (const auto& [key, value] : record.items())
        if (!known.contains(key) && !is_zero(value)) note_lost_field(type, key, import_.lost_fields);
}

Status Importer::add_launch(const Record& record) {
    expect_fields("PeriodicLaunch", record, {"Namespace", "ID", "Launch", "CreateIndex", "ModifyIndex"});
    DROVER_TRY(const auto time, decode_time(member(record, "Launch")).context("Launch"));
    cmd::PeriodicLaunch launch;
    launch.set_namespace_(valid_utf8(string_member(record, "Namespace")));
    launch.set_job_id(valid_utf8(string_member(record, "ID")));
    launch.set_at(time);
    import_.put<server::PeriodicLaunches>(std::move(launch));
    return {};
}

Status Importer::add_scaling_events(const Record& record) {
    expect_fields("ScalingEvents", record, {"Namespace", "JobID", "ScalingEvents", "ModifyIndex"});
    model::ScalingHistory history;
    history.set_namespace_(valid_utf8(string_member(record, "Namespace")));
    history.set_job_id(valid_utf8(string_member(record, "JobID")));
    for (const auto& [name, events] : member(record, "ScalingEvents").items()) {
        auto& group = (*history.mutable_groups())[valid_utf8(name)];
        for (const auto& event : events)
            DROVER_CHECK(fill_message(event, *group.add_events(), &import_.lost_fields));
    }
    import_.put<server::Scaling>(std::move(history));
    return {};
}

Status Importer::add(int type, Record& record) {
    if (!record.is_object() && static_cast<RecordType>(type) != RecordType::TimeTable)
        return make_error(Code::DataLoss, "expected a map, found {}", record.type_name());
    switch (static_cast<RecordType>(type)) {
        case RecordType::Node:
            return add_row<server::Nodes>(record);
        case RecordType::Job:
            return add_job<server::Jobs>(record);
        case RecordType::JobVersion:
            return add_job<server::Versions>(record);
        case RecordType::JobSummary:
            return add_row<server::Summaries>(record);
        case RecordType::Submission:
            return add_row<server::Submissions>(record);
        case RecordType::Evaluation:
            return add_row<server::Evals>(record);
        case RecordType::Allocation:
            return add_alloc(record);
        case RecordType::Deployment:
            return add_row<server::Deployments>(record);
        case RecordType::PeriodicLaunch:
            return add_launch(record);
        case RecordType::ScalingEvents:
            return add_scaling_events(record);
        case RecordType::Policy:
            return add_policy(record);
        case RecordType::Token:
            return add_row<server::AccessTokens>(record);
        case RecordType::Role:
            return add_row<server::AccessRoles>(record);
        case RecordType::AuthMethod:
            return add_row<server::AuthMethods>(record);
        case RecordType::BindingRule:
            return add_row<server::BindingRules>(record);
        case RecordType::SchedulerConfig:
            return add_row<server::Config>(record);
        case RecordType::Service:
            return add_row<server::ServiceRegistrations>(record);
        case RecordType::NodePool:
            return add_row<server::NodePools>(record);
        case RecordType::Namespace:
            return add_row<server::Namespaces>(record);
        case RecordType::HostVolume:
            return add_row<server::Volumes>(record);
        case RecordType::CsiVolume:
            csi_volumes_.push_back(std::move(record));
            return {};
        case RecordType::Variable:
            variables_.push_back(std::move(record));
            return {};
        case RecordType::RootKey:
            root_keys_.push_back(std::move(record));
            return {};
        case RecordType::TableIndex:
            // Without this index, anyone could bootstrap ACLs again.
            if (string_member(record, "Key") == "acl_token_bootstrap") {
                cmd::AccessBootstrap bootstrap;
                bootstrap.set_index(int_member(record, "Value"));
                import_.put<server::AccessBootstrap>(std::move(bootstrap));
            }
            return {};
        case RecordType::VaultAccessor:
        case RecordType::ConsulAccessor:
            import_.report.losses.insert(
                "The Vault or Consul tokens that Nomad's servers issued. Switch the jobs to workload "
                "identities first.");
            return {};
        case RecordType::RootKeyMetadata:
            return Error(Code::FailedPrecondition,
                         "Nomad before 1.9 keeps root keys outside the snapshot: upgrade Nomad first");
        case RecordType::ScalingPolicy:  // part of its job
        case RecordType::CsiPlugin:      // derived from the nodes
        case RecordType::VariableUsage:  // derived from the variables
        case RecordType::ClusterId:      // see finish()
        case RecordType::TimeTable:      // obsolete
        case RecordType::EventSink:      // obsolete
            return {};
    }
    if (is_zero(record)) return {};
    return Error(Code::Unimplemented,
                 "unknown record type: the snapshot is from Nomad Enterprise, or needs a newer drover");
}

Result<Import> Importer::finish(SnapshotId snapshot, const std::optional<ApiData>& api, int64_t now) {
    auto& state = import_.state;
    state.index = snapshot.index;
    state.table_index.fill(snapshot.index);
    state.on_hold_since = now;
    // Each import is a new cluster, so servers that import the same snapshot cannot mix their logs.
    state.cluster_id = new_uuid();
    import_.snapshot = std::move(snapshot);

    restore_consul_blocks(state);
    name_token_roles(import_);
    DROVER_CHECK(import_root_keys(root_keys_, api, import_));
    for (auto& record : variables_) DROVER_CHECK(import_variable(record, import_));
    for (auto& record : csi_volumes_) DROVER_CHECK(import_csi_volume(record, import_).context("CSI volume"));
    assign_volumes(import_);
    import_sticky_claims(api, import_);
    if (api)
        import_.put<server::Autopilot>(api->autopilot);
    else
        import_.report.notes.insert(
            "Autopilot will use the configuration file's settings. To keep those set through the API, pass "
            "-address.");

    server::Changes changes;
    server::StateWriter writer(state, state.index, now, changes);
    cmd::FeatureLevel features;
    features.set_level(model::kFeatureLevel);
    DROVER_CHECK(writer.set_feature_level(features));
    server::start_accounting(writer);

    for (const auto& field : import_.lost_fields)
        import_.report.losses.insert(fmt::format("The field {}, which drover does not have.", field));
    import_.report.moved = count_objects(state);
    return std::move(import_);
}

Result<Import> import_snapshot(const std::string& file, const std::optional<ApiData>& api, int64_t now) {
    const UniqueFd fd(::open(file.c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd) return Error::from_errno("open " + file);
    Importer importer;
    const auto add = [&](int type, Record& record) { return importer.add(type, record); };
    DROVER_TRY(auto snapshot, read_nomad_snapshot(fd.get(), file, add));
    return importer.finish(std::move(snapshot), api, now).context(file);
}

}  // namespace drover::migrate
