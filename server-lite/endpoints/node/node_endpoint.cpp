// SPDX-License-Identifier: Apache-2.0
// The Node service: what clients say and ask, and what operators do to nodes. A client proves itself by the
// secret that it registered with.
#include "base/clock.h"
#include "base/log.h"
#include "base/uuid.h"
#include "model/node_conditions.h"
#include "model/node_instance.h"
#include "model/status.h"
#include "model/volumes.h"
#include "proto/agent/config.pb.h"
#include "server-lite/auth/node_tokens.h"
#include "server-lite/broker/client_updates.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/job/node_sizes.h"
#include "server-lite/endpoints/node/client_allocs.h"
#include "server-lite/endpoints/node/node_admission.h"
#include "server-lite/endpoints/node/node_claim.h"
#include "server-lite/endpoints/write_result.h"
#include "server-lite/leader/heartbeats.h"
#include "server-lite/leader/restore_watcher.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/serving/drains.h"
#include "server-lite/serving/silent_services.h"
#include "server-lite/state/log_identity.h"
#include "server-lite/state/restore.h"
#include "tls/join_token.h"

namespace drover::server {
namespace {

using cluster::NodeHeartbeatResponse;
using model::Node;

void fill(Replica& replica, const DutyRef<Heartbeats>& current_heartbeats, NodeHeartbeatResponse& response,
          const std::string& node_id, uint64_t index) {
    response.mutable_meta()->set_index(index);
    const auto heartbeats = current_heartbeats();  // of another leader it hears when it asks there
    response.set_heartbeat_ttl_ns(heartbeats ? heartbeats->reset(node_id)
                                             : replica.config.min_heartbeat_ttl());
    for (auto& address : replica.server_addresses()) response.add_servers(std::move(address));
    response.set_identity_required(requires_introduction(replica));
    const auto state = replica.store.snapshot();
    response.set_on_hold(state->on_hold());
    response.set_log_lineage(log_lineage(*state));
    if (const auto node = state->node(node_id))  // a restored state knows nothing of what the node said since
        response.set_given_up_index(std::max(
            {node->last_missed_heartbeat_index(), state->restored, silent_mark_index(*state, node_id)}));
}

void node_register(Replica& replica, TokenResolver& resolver, const DutyRef<Heartbeats>& current_heartbeats,
                   const cluster::NodeRegisterRequest& r, Reply<NodeHeartbeatResponse> done) {
    Node node = r.node();
    auto missing = [&](std::string_view what) {
        done(make_error(Code::InvalidArgument, "missing {} for client registration", what));
    };
    if (node.id().empty()) return missing("node ID");
    if (node.datacenter().empty()) return missing("datacenter");
    if (node.name().empty()) return missing("node name");
    if (node.secret_id().empty()) return missing("node secret ID");
    if (!is_uuid(node.id()))
        return done(make_error(Code::InvalidArgument, "node ID \"{}\" is not a UUID", node.id()));
    if (node.node_pool().empty()) node.set_node_pool(std::string(model::kNodePoolDefault));
    if (node.node_pool() == model::kNodePoolAll)
        return done(
            make_error(Code::InvalidArgument, "node is not allowed to register in node pool \"all\""));
    if (node.status().empty()) node.set_status(std::string(model::kNodeStatusInit));
    if (node.scheduling_eligibility().empty())
        node.set_scheduling_eligibility(std::string(model::kNodeEligible));
    if (node.status() != model::kNodeStatusInit && node.status() != model::kNodeStatusReady)
        return done(make_error(Code::InvalidArgument, "invalid status \"{}\" for client registration",
                               node.status()));

    const auto state = replica.store.snapshot();
    sanitize_registration(*state, node);
    node.set_computed_class(computed_class(node));
    // A node that has just moved from Nomad knows no cluster ID, and sends its own ID instead.
    const bool from_nomad = r.cluster_id() == node.id();
    if (from_nomad && !state->node(node.id()))
        return done(Error(Code::FailedPrecondition,
                          "this node runs allocations of a Nomad cluster that these servers have not "
                          "imported: see `drover migrate state`, or run `drover migrate back -offline`"));
    // Its allocations would not be in this cluster's list, so the client would end them and remove their
    // data.
    if (!from_nomad && !r.cluster_id().empty() && r.cluster_id() != state->cluster_id)
        return done(
            make_error(Code::FailedPrecondition,
                       "this node runs allocations of cluster {}, but the server belongs to cluster {}: "
                       "check the server address, and whether the servers lost their state. To discard the "
                       "allocations, remove client/cluster-id from the node's data_dir and restart its agent",
                       r.cluster_id(), state->cluster_id));
    const auto existing = state->node(node.id());
    const std::string& region = r.write().region();
    if (!existing && !region.empty() && region != replica.region)  // one that is known keeps its allocations
        return done(make_error(Code::FailedPrecondition,
                               "this client is in region \"{}\", but the server is in region \"{}\"", region,
                               replica.region));
    if (existing && !check_secret(*existing, node.secret_id()))
        return done(
            make_error(Code::PermissionDenied, "node secret ID does not match. Not registering node."));
    if (auto admitted = check_introduction(replica, resolver, *state, node, r); !admitted)
        return done(std::move(admitted).error());
    if (existing) {
        const auto heartbeats = current_heartbeats();
        const auto contact = heartbeats ? heartbeats->contact(node.id()) : Heartbeats::Contact();
        if (auto claim = check_node_claim(*existing, r, contact); !claim) {
            if (claim.error().code() == Code::AlreadyExists)
                log::warn("server.heartbeat", "refused a second agent with the same node ID",
                          {{"node_id", node.id()}, {"address", node.http_addr()}});
            return done(std::move(claim).error());
        }
    }
    // A client that is back says it is initializing until it has told what runs; what was ready stays so
    // meanwhile.
    if (existing && existing->status() == model::kNodeStatusReady && node.status() == model::kNodeStatusInit)
        node.set_status(existing->status());
    cmd::Command command;
    auto& upsert = *command.mutable_node_upsert();
    const bool was_ready = existing && existing->status() == model::kNodeStatusReady;
    NodeHeartbeatResponse response;
    if (node.status() == model::kNodeStatusReady && (!was_ready || placement_differs(*existing, node)))
        for (auto& eval : node_evals(replica.runtime, *state, node, model::kTriggerNodeUpdate)) {
            response.add_eval_ids(eval.id());
            *upsert.add_evals() = std::move(eval);
        }
    const std::string id = node.id();
    *upsert.mutable_node() = std::move(node);
    replica.propose(std::move(command), [&replica, current_heartbeats, id, response = std::move(response),
                                         done = std::move(done)](Result<uint64_t> index) mutable {
        if (!index) return done(std::move(index).error());
        fill(replica, current_heartbeats, response, id, *index);
        response.set_cluster_id(replica.store.snapshot()->cluster_id);
        done(std::move(response));
    });
}

void node_update_status(Replica& replica, const DutyRef<Heartbeats>& current_heartbeats,
                        const cluster::NodeUpdateStatusRequest& r, Reply<NodeHeartbeatResponse> done) {
    const auto state = replica.store.snapshot();
    const auto node = state->node(r.node_id());
    if (!node) return done(make_error(Code::NotFound, "node not found"));
    if (auto status = check_secret(*node, r.secret_id()); !status) return done(std::move(status).error());
    if (auto own = check_node_instance(*node, r.instance_id()); !own) return done(std::move(own).error());
    if (r.status() == model::kAgentRestarting) {
        if (const auto heartbeats = current_heartbeats()) heartbeats->await_restart(*node);
        return done(NodeHeartbeatResponse());
    }
    if (r.status() != model::kNodeStatusReady && r.status() != model::kNodeStatusInit &&
        r.status() != model::kNodeStatusDown)
        return done(make_error(Code::InvalidArgument, "invalid status \"{}\" for node", r.status()));
    if (const auto heartbeats = current_heartbeats()) {
        if (r.has_report()) heartbeats->record(node->id(), r.report());
        heartbeats->note_last_answer(r.last_answer_age_ns());
    }
    NodeHeartbeatResponse response;
    if (node->status() == r.status()) {  // a heartbeat: nothing to write
        fill(replica, current_heartbeats, response, r.node_id(), node->modify_index());
        return done(std::move(response));
    }
    cmd::Command command;
    auto& update = *command.mutable_node_status();
    update.set_node_id(r.node_id());
    update.set_status(r.status());
    if (is_cut_off(node.get())) {
        update.mutable_event()->set_message("Node reregistered by heartbeat");
        update.mutable_event()->set_subsystem("Cluster");
        update.mutable_event()->set_timestamp(replica.runtime.unix_now());
    }
    auto changed = *node;
    changed.set_status(r.status());
    for (auto& eval : node_evals(replica.runtime, *state, changed, model::kTriggerNodeUpdate)) {
        response.add_eval_ids(eval.id());
        *update.add_evals() = std::move(eval);
    }
    replica.propose(std::move(command),
                    [&replica, current_heartbeats, id = r.node_id(), response = std::move(response),
                     done = std::move(done)](Result<uint64_t> index) mutable {
                        if (!index) return done(std::move(index).error());
                        fill(replica, current_heartbeats, response, id, *index);
                        done(std::move(response));
                    });
}

void node_update_allocs(Replica& replica, ClientUpdates& client_updates,
                        const ClientUpdates::Request& request,
                        Reply<cluster::NodeUpdateAllocsResponse> done) {
    const auto& r = *request;
    const auto state = replica.store.snapshot();
    const auto node = state->node(r.node_id());
    if (!node) return done(make_error(Code::NotFound, "node not found"));
    if (auto status = check_secret(*node, r.secret_id()); !status) return done(std::move(status).error());
    if (is_cut_off(node.get()) || node->restore().awaited())
        return done(make_error(Code::FailedPrecondition,
                               "node {} is not allowed to update allocs while in status {}", node->id(),
                               node->status()));
    client_updates.add(request, [done = std::move(done)](Result<uint64_t> index) {
        if (!index) return done(index.error());
        cluster::NodeUpdateAllocsResponse response;
        response.mutable_meta()->set_index(*index);
        done(std::move(response));
    });
}

template <class Evals>
void answer_update(Replica& replica, cmd::Command command, const std::string& node_id, const Evals& evals,
                   Reply<cluster::NodeUpdateResponse> done) {
    cluster::NodeUpdateResponse response;
    for (const auto& eval : evals) response.add_eval_ids(eval.id());
    replica.propose(std::move(command), [&replica, node_id, response = std::move(response),
                                         done = std::move(done)](Result<uint64_t> index) mutable {
        if (!index) return done(std::move(index).error());
        response.mutable_meta()->set_index(*index);
        if (response.eval_ids_size() > 0) response.set_eval_create_index(*index);
        if (auto node = replica.store.snapshot()->node(node_id))
            response.set_node_modify_index(std::min(node->modify_index(), *index));
        done(std::move(response));
    });
}

model::NodeEvent event(Runtime& runtime, std::string_view subsystem, std::string_view message) {
    model::NodeEvent e;
    e.set_subsystem(std::string(subsystem));
    e.set_message(std::string(message));
    e.set_timestamp(runtime.unix_now());
    return e;
}

Status check_maintenance(const cluster::NodeUpdateDrainRequest& r, const Node& node, int64_t now) {
    constexpr int64_t kLengthMaxNs = kHour * 24 * 366;
    if (r.start_at() == 0 && r.duration() == 0) return {};
    if (!r.has_drain_spec()) return Error(Code::InvalidArgument, "StartAt and Duration need a DrainSpec");
    if (r.duration() < 0 || r.duration() > kLengthMaxNs || r.drain_spec().deadline() > kLengthMaxNs)
        return Error(Code::InvalidArgument,
                     "the duration must be positive, and it and the deadline at most a year");
    // A mistyped date must not drain the node at once.
    if (r.start_at() != 0 && (r.start_at() < now - kMinute || r.start_at() > now + kLengthMaxNs))
        return make_error(Code::InvalidArgument,
                          "the drain must start within the next year, not at {}; the server's time is {}",
                          format_rfc3339(r.start_at()), format_rfc3339(now / kSecond * kSecond));
    if (r.start_at() > now && node.has_drain_strategy())
        return make_error(Code::FailedPrecondition,
                          "node {} is draining: stop the drain first with `drover node drain -disable`",
                          node.id());
    return {};
}

model::Maintenance requested_maintenance(const cluster::NodeUpdateDrainRequest& r, int64_t now) {
    model::Maintenance maintenance;
    maintenance.set_start_at(std::max(r.start_at(), now));
    if (r.duration() > 0) maintenance.set_end_at(maintenance.start_at() + r.duration());
    if (r.start_at() > now) {
        *maintenance.mutable_drain_spec() = r.drain_spec();
        *maintenance.mutable_meta() = r.meta();
    }
    return maintenance;
}

void node_update_drain(Replica& replica, const cluster::NodeUpdateDrainRequest& r,
                       Reply<cluster::NodeUpdateResponse> done) {
    const auto state = replica.store.snapshot();
    const auto node = state->node(r.node_id());
    if (!node) return done(make_error(Code::NotFound, "node not found"));
    // A node that shuts down joins a drain in progress, and cannot change its deadline.
    const bool by_node = check_secret(*node, r.write().auth_token()).has_value();
    if (node->has_drain_strategy() && by_node) {
        cluster::NodeUpdateResponse response;
        response.mutable_meta()->set_index(node->modify_index());
        response.set_node_modify_index(node->modify_index());
        return done(std::move(response));
    }
    const int64_t now = replica.runtime.unix_now();
    if (auto valid = check_maintenance(r, *node, now); !valid) return done(std::move(valid).error());
    auto command = command_for(r.write());
    auto& drain = *command.mutable_node_drain();
    drain.set_node_id(r.node_id());
    // An announcement has not made the node ineligible, so cancelling it must not undo whatever has.
    const bool is_only_announced = node->maintenance().has_drain_spec() && !node->has_drain_strategy();
    drain.set_mark_eligible(r.mark_eligible() && !is_only_announced);
    *drain.mutable_meta() = r.meta();
    if (r.start_at() > now) {
        *drain.mutable_maintenance() = requested_maintenance(r, now);
        *drain.mutable_event() =
            event(replica.runtime, "Drain", "Node drain announced for " + format_rfc3339(r.start_at()));
    } else if (r.has_drain_spec()) {
        *drain.mutable_strategy() = drain_strategy(r.drain_spec(), *node, now);
        // A new deadline keeps the expected end, and a node that shuts down keeps its announced drain.
        if (r.duration() > 0)
            *drain.mutable_maintenance() = requested_maintenance(r, now);
        else if (node->has_maintenance() && (by_node || !node->maintenance().has_drain_spec()))
            *drain.mutable_maintenance() = node->maintenance();
        *drain.mutable_event() =
            event(replica.runtime, "Drain",
                  node->has_drain_strategy() ? "Node drain strategy updated" : "Node drain strategy set");
    } else {
        *drain.mutable_event() = event(replica.runtime, "Drain", "Node drain disabled");
        for (auto& eval : node_evals(replica.runtime, *state, *node, model::kTriggerNodeDrain))
            *drain.add_evals() = std::move(eval);
    }
    const auto evals = drain.evals();
    answer_update(replica, std::move(command), r.node_id(), evals, std::move(done));
}

void node_update_eligibility(Replica& replica, const cluster::NodeUpdateEligibilityRequest& r,
                             Reply<cluster::NodeUpdateResponse> done) {
    const auto state = replica.store.snapshot();
    const auto node = state->node(r.node_id());
    if (!node) return done(make_error(Code::NotFound, "node not found"));
    if (r.eligibility() != model::kNodeEligible && r.eligibility() != model::kNodeIneligible)
        return done(
            make_error(Code::InvalidArgument, "invalid scheduling eligibility \"{}\"", r.eligibility()));
    auto command = command_for(r.write());
    auto& update = *command.mutable_node_eligibility();
    update.set_node_id(r.node_id());
    update.set_eligibility(r.eligibility());
    const bool eligible = r.eligibility() == model::kNodeEligible;
    *update.mutable_event() = event(
        replica.runtime, "Cluster",
        eligible ? "Node marked as eligible for scheduling" : "Node marked as ineligible for scheduling");
    if (eligible && node->scheduling_eligibility() == model::kNodeIneligible)
        for (auto& eval : node_evals(replica.runtime, *state, *node, model::kTriggerNodeUpdate))
            *update.add_evals() = std::move(eval);
    const auto evals = update.evals();
    answer_update(replica, std::move(command), r.node_id(), evals, std::move(done));
}

void node_deregister(Replica& replica, const cluster::NodeDeregisterRequest& r,
                     Reply<cluster::NodeUpdateResponse> done) {
    const auto state = replica.store.snapshot();
    auto command = command_for(r.write());
    auto& remove = *command.mutable_node_remove();
    for (const auto& id : r.node_ids()) {
        const auto node = state->node(id);
        if (!node) return done(make_error(Code::NotFound, "node not found"));
        if (const auto machine = state->machines.get(id); machine && machine->role() == tls::kServerRole)
            return done(
                make_error(Code::FailedPrecondition,
                           "node {} is also a server, which could no longer renew its certificate: to "
                           "remove both, use `drover cluster machine remove`",
                           id));
        remove.add_node_ids(id);
        for (auto& eval : node_evals(replica.runtime, *state, *node, model::kTriggerNodeUpdate))
            *remove.add_evals() = std::move(eval);
    }
    if (remove.node_ids().empty())
        return done(make_error(Code::InvalidArgument, "missing node IDs for client deregistration"));
    const auto evals = remove.evals();
    answer_update(replica, std::move(command), "", evals, std::move(done));
}

// Only the leader sends allocations along. Another server may be a moment ahead of it, and the leader would
// drop what the client then reports of an allocation that it does not know yet.
void list_client_allocs(const cluster::NodeClientAllocsRequest& r, const State& state, bool leads,
                        const PlacementProofs& proofs, int64_t now, cluster::NodeClientAllocsResponse& out) {
    const auto add = [&](const AllocPtr& record) {
        (*out.mutable_allocs())[Allocs::key(*record)] = record->brief.alloc_modify_index;
    };
    const auto changed =
        r.changes_will_do() ? state.usage_of(r.node_id()).placed_after(r.query().min_index()) : std::nullopt;
    if (!changed) return state.allocs.each_in(Allocs::ByNode, r.node_id(), add);
    out.set_only_changes(true);
    size_t bytes = 0;
    for (const auto& id : *changed) {
        const auto record = state.alloc(id);
        record ? add(record) : out.add_removed(id);
        if (leads && record && bytes <= kClientAllocsBytes)
            bytes += (*out.add_changed() = client_alloc(state, *record, r.node_id(), proofs, now)).size();
    }
}

std::string http_host(const Node& node) {
    return node.http_addr().substr(0, node.http_addr().rfind(':'));
}

model::NodeListStub stub_of(const Node& node, const cluster::NodeListRequest& r) {
    model::NodeListStub stub;
    stub.set_address(http_host(node));
    stub.set_id(node.id());
    if (r.os())
        if (auto os = node.attributes().find("os.name"); os != node.attributes().end())
            (*stub.mutable_attributes())["os.name"] = os->second;
    for (const auto& [name, value] : node.attributes())
        if (model::is_condition_attribute(name, value)) (*stub.mutable_attributes())[name] = value;
    stub.set_datacenter(node.datacenter());
    stub.set_name(node.name());
    stub.set_node_class(node.node_class());
    stub.set_node_pool(node.node_pool());
    if (auto version = node.attributes().find("nomad.version"); version != node.attributes().end())
        stub.set_version(version->second);
    stub.set_drain(node.has_drain_strategy());
    stub.set_scheduling_eligibility(node.scheduling_eligibility());
    stub.set_status(node.status());
    stub.set_status_description(node.status_description());
    *stub.mutable_drivers() = node.drivers();
    for (auto& [name, driver] : *stub.mutable_drivers()) driver.clear_task_config_schema();
    *stub.mutable_host_volumes() = node.host_volumes();
    if (r.resources()) {
        *stub.mutable_node_resources() = node.node_resources();
        *stub.mutable_reserved_resources() = node.reserved_resources();
    }
    if (node.has_maintenance()) *stub.mutable_maintenance() = node.maintenance();
    if (node.has_last_drain()) *stub.mutable_last_drain() = node.last_drain();
    stub.set_create_index(node.create_index());
    stub.set_modify_index(node.modify_index());
    return stub;
}

// Adds the ready dynamic volumes that the caller may read to the node's static host volumes.
NodePtr with_dynamic_volumes(const State& state, const Caller& caller, const NodePtr& node) {
    static const auto kRead = acl::RequiredCapability::parse("host-volume-read").value();
    std::shared_ptr<Node> copy;
    for (const auto& volume : state.volumes.in(Volumes::ByNode, node->id())) {
        if (volume->state() != model::kVolumeReady || !caller.rights.may(kRead, volume->namespace_()))
            continue;
        model::HostVolumeInfo info;
        info.set_id(volume->id());
        info.set_name(volume->name());
        info.set_path(volume->host_path());
        if (!copy) copy = std::make_shared<Node>(*node);
        copy->mutable_host_volumes()->insert({volume->name(), info});
    }
    return copy ? copy : node;
}

Status node_list(const cluster::NodeListRequest& r, const State& s, const ListFilter& scope,
                 cluster::NodeListResponse& out) {
    static const Filter::View kViews[] = {{Node::descriptor(), ""}, {model::NodeListStub::descriptor(), ""}};
    DROVER_CHECK(check_id_prefix(r.query(), "node"));
    DROVER_TRY(auto page, Page::of(r.query(), kViews, *out.mutable_meta()));
    auto add = [&](std::string_view, const NodePtr& stored) {
        const auto node = with_dynamic_volumes(s, scope.caller(), stored);
        auto seen = [&](size_t view) -> std::shared_ptr<const google::protobuf::Message> {
            if (view == 1) return std::make_shared<model::NodeListStub>(stub_of(*node, r));
            if (!node->has_drain_strategy()) return node;
            auto draining = std::make_shared<Node>(*node);
            draining->set_drain(true);
            return draining;
        };
        if (page.accepts(seen, [&] { return node->id(); })) {
            auto& stub = *out.add_nodes() = stub_of(*node, r);
            if (r.allocated()) *stub.mutable_allocated() = allocated_on(s, *node);
        }
        return !page.full();
    };
    each_by_key(s.nodes, r.query().prefix(), r.query().next_token(), r.query().reverse(), add);
    return page.status();
}

}  // namespace

void register_node_endpoints(Endpoints& e, const DutyRef<Heartbeats>& current_heartbeats,
                             const DutyRef<RestoreWatcher>& current_restores, const PlacementProofs& proofs) {
    using namespace cluster;
    using Keys = Endpoints::Keys;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    auto& client_updates = e.own<ClientUpdates>(replica);
    e.write<NodeRegisterRequest, NodeHeartbeatResponse>(
        "Node.Register", bind_handler(node_register, replica, resolver, current_heartbeats));
    e.write<NodeUpdateStatusRequest, NodeHeartbeatResponse>(
        "Node.UpdateStatus", bind_handler(node_update_status, replica, current_heartbeats));
    e.write<NodeUpdateAllocsRequest, NodeUpdateAllocsResponse>(
        "Node.UpdateAllocs", [&replica, &client_updates](auto r, auto done) {
            node_update_allocs(replica, client_updates, r, done);
        });
    const auto updated = [](const auto& r, const State& s, uint64_t index) {
        return node_updated_at(s, r.node_id(), index);
    };
    e.write<NodeUpdateDrainRequest, NodeUpdateResponse>("Node.UpdateDrain",
                                                        bind_handler(node_update_drain, replica), updated);
    e.write<NodeUpdateEligibilityRequest, NodeUpdateResponse>(
        "Node.UpdateEligibility", bind_handler(node_update_eligibility, replica), updated);
    e.write<NodeDeregisterRequest, NodeUpdateResponse>(
        "Node.Deregister", bind_handler(node_deregister, replica),
        [](const auto&, const State& s, uint64_t index) { return node_updated_at(s, "", index); });

    e.read<NodeClientAllocsRequest, NodeClientAllocsResponse>(
        {"Node.GetClientAllocs", RunOn::WritePool},
        [](const auto& r) { return Keys{watch::client(r.node_id())}; },
        [current_restores, &replica, &proofs](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto node = s.node(r.node_id());
            if (!node)
                return make_error(Code::NotFound,
                                  "node not found");  // at once: the client must register again
            DROVER_CHECK(check_secret(*node, r.secret_id()));
            DROVER_CHECK(check_node_instance(*node, r.instance_id()));
            if (owes_inventory(s, *node)) {
                out.set_unreported_restore(s.restored);
                return r.query().min_index() + 1;  // at once, whichever index the client has seen
            }
            const auto restores = current_restores();  // null unless this server leads
            if (restores && !r.query().allow_stale() &&
                restores->detect_rollback(s, r.node_id(), r.highest_index()))
                return Error(Code::Unavailable,
                             "the servers' state was rolled back, and is being reconciled");
            const uint64_t index = std::max({s.usage_of(r.node_id()).placed_index, node->create_index(),
                                             s.table(TableId::Volumes), s.table(TableId::Prefetches)});
            list_client_allocs(r, s, restores != nullptr, proofs, replica.runtime.unix_now(), out);
            list_prefetches(s, r.node_id(), *out.mutable_prefetches());
            s.volumes.each_in(Volumes::ByNode, r.node_id(), [&](const RowPtr<Volumes>& volume) {
                if (model::awaits_node(*volume)) out.set_volumes_wait(true);
            });
            return index;
        });
    e.list<NodeListRequest, NodeListResponse>("Node.List", {TableId::Nodes}, node_list);
    e.read<NodeGetRequest, NodeGetResponse>(
        {"Node.Get", RunOn::CallerIfSmall},
        [](const auto& r) { return Keys{watch::row<Nodes>(r.node_id())}; },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto node = s.node(r.node_id());
            if (!node) return s.table(TableId::Nodes);
            DROVER_TRY(const auto caller, e.resolver().resolve(s, r.query().auth_token()));
            *out.mutable_node() = *with_dynamic_volumes(s, *caller, node);
            out.mutable_node()->clear_secret_id();
            out.mutable_node()->set_drain(node->has_drain_strategy());
            return node->modify_index();
        });
    e.read<NodeGetRequest, AllocGetManyResponse>(
        "Node.Allocations",
        [](const auto& r) { return Keys{watch::group<Allocs>(Allocs::ByNode, r.node_id())}; },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            auto query = r.query();
            query.set_namespace_("*");
            DROVER_TRY(const auto scope, e.list_filter(query, "read-job"));
            const bool own = scope.caller().node && scope.caller().node->id() == r.node_id();
            const auto redactor = e.redactor(r.query(), s);
            // Not the table's: whole allocations are too much to be sent for a change on another node.
            uint64_t index = s.usage_of(r.node_id()).placed_index;  // moves with removals too
            for (const auto& record : s.node_allocs(r.node_id())) {
                if (own || scope.includes(record->brief.ns))
                    *out.add_allocs() = redactor.redact(full_alloc(*record));
                index = std::max(index, record->brief.modify_index);
            }
            return index != 0 ? index : s.table(TableId::Allocs);
        });
}

}  // namespace drover::server
