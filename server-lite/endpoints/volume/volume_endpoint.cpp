// SPDX-License-Identifier: Apache-2.0
// The Volumes service: dynamic host volumes and their claims.
#include "base/clock.h"
#include "base/uuid.h"
#include "model/status.h"
#include "model/volume_refusal.h"
#include "model/volumes.h"
#include "proto/cluster/volumes.pb.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/write_result.h"
#include "server-lite/scheduler/place/feasible.h"

namespace drover::server {
namespace {

using cluster::VolumeQuery;
using cluster::VolumeWriteResponse;
using model::HostVolume;

RowPtr<Volumes> volume_in(const State& state, const std::string& ns, const std::string& id) {
    const auto found = state.volumes.get(id);
    return found && found->namespace_() == ns ? found : nullptr;
}

// Returns why the volume cannot be created on `node`, or an empty string.
std::string infeasible_reason(const State& state, const HostVolume& volume, const model::Node& node) {
    const auto& pool = volume.node_pool();
    if (!pool.empty() && pool != model::kNodePoolAll && pool != node.node_pool())
        return "in another node pool";
    if (const auto ns = state.namespaces.get(volume.namespace_());
        ns && !admission::may_use_pool(*ns, node.node_pool()) &&
        !admission::may_use_pool(*ns, std::string(model::kNodePoolAll)))
        return "in a node pool that the namespace may not use";
    if (node.status() != model::kNodeStatusReady) return "not ready";
    if (volume.node_id().empty() && !node_ready(node)) return "not eligible";
    if (!node.attributes().contains("plugins.host_volume.mkdir.version"))
        return "without support for dynamic host volumes";
    if (const auto& plugin = volume.plugin_id();
        !plugin.empty() && !node.attributes().contains(fmt::format("plugins.host_volume.{}.version", plugin)))
        return fmt::format("without the plugin {:?}", plugin);
    for (const auto& constraint : volume.constraints())
        if (!check_constraint(constraint, node)) return "without " + constraint_text(constraint);
    const auto others = state.volumes.in(Volumes::ByNode, node.id());
    if (node.host_volumes().contains(volume.name()) || std::ranges::any_of(others, [&](const auto& other) {
            return other->name() == volume.name() && other->namespace_() == volume.namespace_();
        }))
        return "already using this volume name";
    return "";
}

// Returns the feasible node with the fewest volumes.
Result<NodePtr> node_for_volume(const State& state, const HostVolume& volume) {
    NodePtr best;
    size_t fewest = SIZE_MAX;
    std::map<std::string, int> reasons;
    state.nodes.each([&](std::string_view id, const NodePtr& node) {
        if (!volume.node_id().empty() && volume.node_id() != id) return;
        if (const auto why = infeasible_reason(state, volume, *node); !why.empty()) {
            ++reasons[why];
        } else if (const size_t has = state.volumes.in(Volumes::ByNode, id).size(); has < fewest) {
            best = node;
            fewest = has;
        }
    });
    if (best) return best;
    std::string text = reasons.empty() ? (volume.node_id().empty() ? ": the cluster has no nodes"
                                                                   : ": no node has the requested ID")
                                       : "";
    for (const auto& [why, nodes] : reasons)
        text += fmt::format("{} {} {}", text.empty() ? ":" : ",", nodes, why);
    return make_error(Code::InvalidArgument, "no node can take volume {:?}{}", volume.name(), text);
}

Result<HostVolume> admit_volume(Replica& replica, const cluster::VolumeWriteRequest& request,
                                bool registers) {
    const auto state = replica.store.snapshot();
    HostVolume volume = request.volume();
    volume.set_namespace_(namespace_of(request.write()));
    volume.set_state(std::string(model::kVolumePending));
    if (registers) {
        volume.clear_plugin_id();
    } else {
        volume.clear_host_path();
        volume.clear_capacity_bytes();  // reported by the plugin
        if (volume.plugin_id().empty()) volume.set_plugin_id(std::string(model::kMkdirPlugin));
    }
    DROVER_CHECK(model::validate_volume(volume));
    if (volume.id().empty()) {
        DROVER_CHECK(admission::check_stored_bytes(*state, volume.namespace_(), replica.region,
                                                   volume.ByteSizeLong()));
        DROVER_TRY(const auto node, node_for_volume(*state, volume));
        volume.set_id(replica.runtime.new_uuid());
        volume.set_node_id(node->id());
        volume.set_node_pool(node->node_pool());
        return volume;
    }
    const auto before = volume_in(*state, volume.namespace_(), volume.id());
    if (!before)
        return make_error(Code::NotFound, "volume {:?} not found: omit the ID to create a new volume",
                          volume.id());
    if (volume.name() != before->name() || volume.plugin_id() != before->plugin_id() ||
        (!volume.node_id().empty() && volume.node_id() != before->node_id()) ||
        (registers && volume.host_path() != before->host_path()))
        return make_error(Code::InvalidArgument, "the name, plugin, node and path of volume {} cannot change",
                          short_id(volume.id()));
    if (const int64_t most = volume.requested_capacity_max_bytes();
        !registers && most > 0 && most < before->capacity_bytes())
        return make_error(Code::InvalidArgument,
                          "capacity_max is {} bytes, but volume {} already has {} bytes: it cannot shrink",
                          most, short_id(volume.id()), before->capacity_bytes());
    if (!registers) volume.set_capacity_bytes(before->capacity_bytes());
    volume.set_node_id(before->node_id());
    volume.set_node_pool(before->node_pool());
    volume.set_host_path(before->host_path());
    return volume;
}

// Returns the current state of the volume, which its node changes in response to the write.
Result<VolumeWriteResponse> volume_written(const cluster::VolumeWriteRequest& request, const State& state,
                                           uint64_t index) {
    const auto& requested = request.volume();
    for (const auto& volume :
         state.volumes.in(Volumes::ByName, pair_key(namespace_of(request.write()), requested.name()))) {
        if (volume->create_index() != index && volume->id() != requested.id()) continue;
        VolumeWriteResponse response;
        response.mutable_meta()->set_index(index);
        *response.mutable_volume() = *volume;
        return response;
    }
    return superseded_error("volume", index);
}

void add_volume_write(Endpoints& e, std::string_view name, bool registers) {
    e.write<cluster::VolumeWriteRequest, VolumeWriteResponse>(
        name,
        [&replica = e.replica(), registers](auto r, auto done) {
            auto volume = admit_volume(replica, *r, registers);
            if (!volume) return done(std::move(volume).error());
            auto command = command_for(r->write());
            command.set_in_namespace(volume->namespace_());
            *command.mutable_volume_change()->mutable_put() = std::move(*volume);
            propose_and_reply(replica, std::move(command), std::move(done),
                              std::bind_front(volume_written, *r));
        },
        volume_written);
}

Status list_volumes(const VolumeQuery& r, const State& s, const ListFilter& scope,
                    cluster::VolumeListResponse& out) {
    static const Filter::View kViews[] = {{HostVolume::descriptor(), ""}};
    DROVER_TRY(auto page, Page::of(r.query(), kViews, *out.mutable_meta()));
    if (!scope.permitted()) return {};
    const auto& prefix = r.query().prefix();
    const auto add = [&](std::string_view id, const auto&) {
        const auto volume = s.volumes.get(id);
        if (scope.includes(volume->namespace_()) &&
            (volume->id().starts_with(prefix) || volume->name().starts_with(prefix)) &&
            (r.on_node().empty() || volume->node_id() == r.on_node()) &&
            (r.node_pool().empty() || volume->node_pool() == r.node_pool()) &&
            page.accepts([&](size_t) { return volume; }, [&] { return volume->id(); }))
            *out.add_volumes() = *volume;
        return !page.full();
    };
    if (scope.all_namespaces())
        each_by_key(s.volumes, "", r.query().next_token(), r.query().reverse(), add);
    else if (const auto* ids = s.volumes.index(Volumes::ByNamespace).find(scope.requested_namespace()))
        each_by_key(*ids, "", r.query().next_token(), r.query().reverse(), add);
    return page.status();
}

Status list_claims(const VolumeQuery& r, const State& s, const ListFilter& scope,
                   cluster::VolumeClaimsResponse& out) {
    const auto is = [](const std::string& wanted, const std::string& found) {
        return wanted.empty() || wanted == found;
    };
    s.volumes.each([&](std::string_view, const RowPtr<Volumes>& volume) {
        for (const auto& claim : volume->claims())
            if (scope.includes(claim.namespace_()) && claim.id().starts_with(r.query().prefix()) &&
                is(r.job_id(), claim.job_id()) && is(r.task_group(), claim.task_group_name()) &&
                is(r.volume_name(), claim.volume_name()))
                *out.add_claims() = claim;
    });
    return {};
}

// Returns intact volumes to service after a refused operation, once its caller has had time to read the
// error.
void reopen_unchanged_volumes(const State& state, const std::string& node_id, int64_t now,
                              cmd::Command& command) {
    for (const auto& volume : state.volumes.in(Volumes::ByNode, node_id))
        if (volume->state() == model::kVolumeUnavailable && model::left_volume_unchanged(volume->error()) &&
            !volume->host_path().empty() && now - volume->modify_time() > 5 * kSecond)
            (*command.mutable_volume_change()->add_done() = *volume).clear_error();
}

void volume_work(Replica& replica, const cluster::VolumeWorkRequest& r,
                 Reply<cluster::VolumeListResponse> done) {
    const auto state = replica.store.snapshot();
    if (auto node = authenticate_node(*state, r.node_id(), r.secret_id()); !node)
        return done(std::move(node).error());
    const auto answer = [&replica, id = r.node_id(), monitored = r.monitored(),
                         done = std::move(done)](const Result<uint64_t>& written) {
        if (!written) return done(written.error());
        cluster::VolumeListResponse out;
        const auto now = replica.store.snapshot();
        for (const auto& volume : now->volumes.in(Volumes::ByNode, id)) {
            // The data of a deleted volume stays until the last allocation that uses it has stopped.
            if (volume->state() == model::kVolumeDeleted && !now->volume_allocs(*volume).empty()) continue;
            if (model::awaits_node(*volume)) *out.add_volumes() = *volume;
        }
        for (const auto& volume_id : monitored) {
            if (now->volumes.get(volume_id)) continue;
            auto& gone = *out.add_volumes();
            gone.set_id(volume_id);
            gone.set_state(std::string(model::kVolumeDeleted));
        }
        done(std::move(out));
    };
    cmd::Command command;
    for (auto one : r.done()) {
        const auto volume = state->volumes.get(one.id());
        if (!volume || volume->node_id() != r.node_id()) continue;
        // Index 0 means that the node recreated the volume on its own. Store such a report only if it
        // changes the volume and no operation on the volume is pending.
        if (one.modify_index() == 0) {
            if (model::awaits_node(*volume) ||
                (one.error() == volume->error() && one.host_path() == volume->host_path() &&
                 one.capacity_bytes() == volume->capacity_bytes()))
                continue;
            one.set_modify_index(volume->modify_index());
        }
        *command.mutable_volume_change()->add_done() = std::move(one);
    }
    reopen_unchanged_volumes(*state, r.node_id(), replica.runtime.unix_now(), command);
    command.has_volume_change() ? replica.propose(std::move(command), answer) : answer(state->index);
}

}  // namespace

void register_volume_endpoints(Endpoints& e) {
    using namespace cluster;
    auto& replica = e.replica();
    add_volume_write(e, "Volumes.Create", false);
    add_volume_write(e, "Volumes.Register", true);
    e.write<VolumeDeleteRequest, WriteMeta>("Volumes.Delete", [&replica](auto r, auto done) {
        if (!volume_in(*replica.store.snapshot(), namespace_of(r->write()), r->id()))
            return done(make_error(Code::NotFound, "volume not found"));
        auto command = command_for(r->write());
        command.mutable_volume_change()->set_delete_id(r->id());
        command.mutable_volume_change()->set_force(r->force());
        replica.propose(std::move(command), reply_with_index(std::move(done)));
    });
    e.write<VolumeDeleteRequest, WriteMeta>("Volumes.DeleteClaim", [&replica](auto r, auto done) {
        auto command = command_for(r->write());
        replica.store.snapshot()->volumes.each([&](std::string_view, const RowPtr<Volumes>& volume) {
            for (const auto& claim : volume->claims())
                if (claim.id() == r->id() && claim.namespace_() == namespace_of(r->write()))
                    command.mutable_volume_change()->set_delete_id(volume->id());
        });
        if (!command.has_volume_change()) return done(make_error(Code::NotFound, "claim not found"));
        command.mutable_volume_change()->set_delete_claim(r->id());
        replica.propose(std::move(command), reply_with_index(std::move(done)));
    });
    e.read<VolumeQuery, VolumeGetResponse>(
        "Volumes.Get", [](const auto& r) { return Endpoints::Keys{watch::row<Volumes>(r.id())}; },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto volume = volume_in(s, namespace_of(r.query()), r.id());
            if (!volume) return s.table(TableId::Volumes);
            *out.mutable_volume() = *volume;
            DROVER_TRY(const auto scope, e.list_filter(r.query(), "read-job"));
            const auto redactor = e.redactor(r.query(), s);
            if (scope.permitted())
                for (const auto& record : s.volume_allocs(*volume))
                    *out.mutable_volume()->add_allocations() = redactor.redact(alloc_stub(*record));
            return volume->modify_index();
        });
    e.list<VolumeQuery, VolumeListResponse>("Volumes.List", {TableId::Volumes}, list_volumes);
    e.list<VolumeQuery, VolumeClaimsResponse>("Volumes.Claims", {TableId::Volumes}, list_claims);
    e.write<VolumeWorkRequest, VolumeListResponse>("Volumes.Work", bind_handler(volume_work, replica));
}

}  // namespace drover::server
