// SPDX-License-Identifier: Apache-2.0
// See volumes.h.
#include "migrate/snapshot/volumes.h"

#include "base/strings.h"
#include "base/uuid.h"
#include "model/csi.h"
#include "model/status.h"
#include "model/volumes.h"

namespace drover::migrate {
namespace {

using server::AllocPtr;

const auto& volume_requests(const server::AllocRecord& record) {
    const auto* group = model::find_group(*record.job, record.alloc.task_group());
    return (group ? *group : model::TaskGroup::default_instance()).volumes();
}

void add_csi_claim(const AllocPtr& alloc, model::CSIVolume& volume) {
    if (!alloc || alloc->brief.client_terminal) return;
    for (const auto& [block, request] : volume_requests(*alloc)) {
        if (request.type() != model::kCsiVolume || model::find_csi_claim(volume, alloc->brief.id) ||
            model::volume_source(request, alloc->brief.name) != volume.id())
            continue;
        auto& claim = *volume.add_claims() = model::csi_claim_of(request);
        claim.set_alloc_id(alloc->alloc->id());
        claim.set_job_id(alloc->alloc->job_id());
        claim.set_node_id(alloc->alloc->node_id());
    }
}

void add_csi_attachment(const server::State& state, const Record& claim, model::CSIVolume& volume) {
    const auto node_id = valid_utf8(string_member(claim, "NodeID"));
    if (model::find_csi_attachment(volume, node_id)) return;
    model::CSIAttachment attachment;
    attachment.set_node_id(node_id);
    attachment.set_external_node_id(valid_utf8(string_member(claim, "ExternalNodeID")));
    attachment.set_by_controller(volume.controller_required());
    if (const auto node = state.node(node_id);
        node && node->csi_node_plugins().contains(volume.plugin_id())) {
        const auto& plugin = node->csi_node_plugins().at(volume.plugin_id());
        attachment.set_external_node_id(plugin.node_info().id());
        attachment.set_by_controller(plugin.requires_controller_plugin());
    }
    if (std::ranges::count(volume.claims(), node_id, &model::CSIClaim::node_id) > 0) {
        // Nomad does not store the publish context. Attaching again is idempotent and returns it.
        attachment.set_state(attachment.by_controller() ? model::CSIAttachment::ATTACHING
                                                        : model::CSIAttachment::ATTACHED);
    } else {
        // An empty node ID would detach the volume from all nodes.
        if (!attachment.by_controller() || attachment.external_node_id().empty()) return;
        attachment.set_state(model::CSIAttachment::DETACHING);
    }
    *volume.add_attachments() = std::move(attachment);
}

// Returns the volume that an allocation uses for `request`, unless it is a static host volume.
std::optional<model::AllocVolume> volume_in_use(const server::State& state, const server::AllocBrief& alloc,
                                                const model::VolumeRequest& request) {
    const auto source = model::volume_source(request, alloc.name);
    model::AllocVolume used;
    if (request.type() == model::kCsiVolume) {
        const auto volume = state.csi_volumes.get(server::pair_key(alloc.ns, source));
        if (!volume) return std::nullopt;
        used.set_id(volume->id());
        used.set_csi_plugin(volume->plugin_id());
        return used;
    }
    const auto node = state.node(alloc.node_id);
    if (!node || !node->host_volumes().contains(source)) return std::nullopt;
    const auto volume = state.volumes.get(node->host_volumes().at(source).id());
    if (!volume) return std::nullopt;
    used.set_id(volume->id());
    used.set_path(volume->host_path());
    used.set_writes(!request.read_only());
    used.set_alone(used.writes() && model::access_mode_of(request) == model::kSingleWriter);
    used.set_sticky(request.sticky());
    return used;
}

// The claims of one task group on volumes of one name, by allocation name.
using GroupClaims = std::map<std::string, model::HostVolumeClaim>;

// Returns a claim for the latest allocation of each name, without an ID.
GroupClaims claims_of_allocs(const server::State& state, const model::HostVolumeClaim& group) {
    auto allocs = state.job_allocs(group.namespace_(), group.job_id());
    std::ranges::sort(allocs, {}, [](const AllocPtr& record) {
        return std::pair(!record->brief.terminal(), record->brief.create_index);
    });
    GroupClaims claims;
    for (const auto& record : allocs) {
        if (record->alloc.task_group() != group.task_group_name()) continue;
        for (const auto& [block, used] : record->alloc->volumes()) {
            if (!used.sticky() || state.volumes.get(used.id())->name() != group.volume_name()) continue;
            auto& claim = claims[record->alloc->name()] = group;
            claim.set_alloc_id(record->alloc->id());
            claim.set_volume_id(used.id());
            claim.set_create_index(record->brief.create_index);
            claim.set_modify_index(record->brief.create_index);
        }
    }
    return claims;
}

// Gives each of Nomad's claims the name of an allocation that uses its volume, or else the first free name.
void merge_api_claims(const server::State& state, const model::HostVolumeClaim& group, const ApiData& api,
                      GroupClaims& claims) {
    const auto scope = [](const model::HostVolumeClaim& claim) {
        return std::tie(claim.namespace_(), claim.job_id(), claim.task_group_name(), claim.volume_name());
    };
    std::vector<model::HostVolumeClaim> unused;
    for (const auto& claim : api.claims) {
        if (scope(claim) != scope(group) || !state.volumes.get(claim.volume_id())) continue;
        const auto user = std::ranges::find_if(claims, [&](const auto& entry) {
            return entry.second.id().empty() && entry.second.volume_id() == claim.volume_id();
        });
        (user == claims.end() ? unused.emplace_back() : user->second) = claim;
    }
    // A stopped allocation has no claim if an operator deleted it.
    std::erase_if(claims, [&](const auto& entry) {
        return entry.second.id().empty() && state.alloc(entry.second.alloc_id())->brief.terminal();
    });
    for (size_t index = 0; !unused.empty(); ++index) {
        const auto name = fmt::format("{}.{}[{}]", group.job_id(), group.task_group_name(), index);
        if (claims.try_emplace(name, unused.back()).second) unused.pop_back();
    }
}

void import_group_claims(const model::HostVolumeClaim& group, const std::optional<ApiData>& api, Import& to) {
    auto claims = claims_of_allocs(to.state, group);
    if (api)
        merge_api_claims(to.state, group, *api, claims);
    else if (to.state.volumes.count_in(server::Volumes::ByName,
                                       server::pair_key(group.namespace_(), group.volume_name())) > 0)
        to.report.losses.insert(
            fmt::format("The sticky volume claims of job {:?} in namespace {:?}, which only Nomad's API has. "
                        "Pass -address.",
                        group.job_id(), group.namespace_()));
    for (auto& [name, claim] : claims) {
        if (claim.id().empty()) claim.set_id(new_uuid());
        claim.set_alloc_name(name);
        auto volume = *to.state.volumes.get(claim.volume_id());
        *volume.add_claims() = claim;
        to.put<server::Volumes>(std::move(volume));
    }
}

}  // namespace

Status import_csi_volume(Record& record, Import& to) {
    std::vector<Record> claims;
    for (const char* list : {"ReadClaims", "WriteClaims", "PastClaims"}) {
        for (const auto& claim : member(record, list)) claims.push_back(claim);
        record.erase(list);
    }
    for (const char* derived : {"AccessMode", "AttachmentMode", "ControllersExpected", "ControllersHealthy",
                                "NodesExpected", "NodesHealthy", "Provider", "ProviderVersion", "ReadAllocs",
                                "ResourceExhausted", "Schedulable", "WriteAllocs"})
        record.erase(derived);
    model::CSIVolume volume;
    DROVER_CHECK(fill_message(record, volume, &to.lost_fields));
    for (const auto& claim : claims)
        add_csi_claim(to.state.alloc(string_member(claim, "AllocationID")), volume);
    for (const auto& claim : claims) add_csi_attachment(to.state, claim, volume);
    volume.clear_controller_required();
    to.put<server::CsiVolumes>(std::move(volume));
    return {};
}

void assign_volumes(Import& to) {
    const server::State before = to.state;
    before.allocs.each([&](std::string_view, const AllocPtr& record) {
        if (volume_requests(*record).empty()) return;
        auto alloc = record->alloc.whole();
        for (const auto& [block, request] : volume_requests(*record))
            if (const auto used = volume_in_use(before, record->brief, request))
                (*alloc.mutable_volumes())[block] = *used;
        to.state.allocs.put(
            std::make_shared<server::AllocRecord>(server::packed_alloc(alloc), record->job, false));
    });
    before.nodes.each([&](std::string_view, const server::NodePtr& stored) {
        auto node = *stored;
        for (const auto& [name, volume] : stored->host_volumes())
            if (!volume.id().empty()) node.mutable_host_volumes()->erase(name);
        to.put<server::Nodes>(std::move(node));
    });
}

void import_sticky_claims(const std::optional<ApiData>& api, Import& to) {
    to.state.jobs.each([&](std::string_view, const server::JobPtr& job) {
        for (const auto& group : job->task_groups()) {
            std::set<std::string> sources;
            for (const auto& [block, request] : group.volumes()) {
                if (!request.sticky() || !sources.insert(request.source()).second) continue;
                model::HostVolumeClaim scope;
                scope.set_namespace_(job->namespace_());
                scope.set_job_id(job->id());
                scope.set_task_group_name(group.name());
                scope.set_volume_name(request.source());
                import_group_claims(scope, api, to);
            }
        }
    });
}

}  // namespace drover::migrate
