// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/volume_match.h"

#include "model/csi.h"
#include "model/shortages.h"
#include "model/status.h"
#include "model/volumes.h"

namespace drover::server {

bool is_matched_late(const State& state, const model::Job& job, const model::VolumeRequest& request) {
    if (request.type() == model::kCsiVolume) return true;
    bool made = false;
    state.volumes.each_in(Volumes::ByName, pair_key(job.namespace_(), request.source()), [&](const auto&) {
        made = true;
        return false;
    });
    return made || request.per_alloc();
}

StaticClaims static_claims(const State& state, const model::Job& job, const model::TaskGroup& group,
                           const model::VolumeRequest& request) {
    StaticClaims claims;
    if (!request.sticky() || model::runs_on_every_node(job.type())) return claims;
    // Returns the name of the allocation's `volume` block that has the same source as `request`, or null if
    // it has none.
    const auto block_of = [&](const AllocRecord& record) -> const std::string* {
        if (const auto* own = model::find_group(*record.job, group.name()))
            for (const auto& [block, other] : own->volumes())
                if (other.type() != model::kCsiVolume && other.source() == request.source() &&
                    !other.per_alloc())
                    return &block;
        return nullptr;
    };
    const auto rank = [](const AllocRecord& record) {
        return std::tuple(!record.brief.terminal(), !record.alloc->deployment_status().canary(),
                          record.brief.create_index);
    };
    for (const auto& record : state.job_allocs(job.namespace_(), job.id())) {
        if (record->alloc.task_group() != group.name() || record->job->create_index() != job.create_index() ||
            !block_of(*record))
            continue;
        auto& last = claims[record->alloc->name()];
        if (!last || rank(*last) < rank(*record)) last = record;
    }
    // A dynamic volume stores its own claims, except for allocations that predate `sticky`. Only dynamic
    // volumes appear in an allocation's volumes().
    std::erase_if(claims, [&](const auto& claim) {
        const auto& volumes = claim.second->alloc->volumes();
        const auto used = volumes.find(*block_of(*claim.second));
        return used != volumes.end() && (used->second.sticky() || !state.volumes.get(used->second.id()));
    });
    return claims;
}

VolumeMatch::VolumeMatch(const State& state, const model::Job& job, const model::TaskGroup& group)
    : state_(&state), job_(&job), group_(&group), has_volumes_(!group.volumes().empty()) {
    for (const auto& [block, request] : group.volumes())
        if (request.sticky() || is_matched_late(state, job, request))
            requests_.push_back(
                {block, &request, request.source(), nullptr, static_claims(state, job, group, request)});
    std::ranges::sort(requests_, {}, &Request::block);
}

bool VolumeMatch::by_name() const {
    return std::ranges::any_of(
        requests_, [](const Request& one) { return one.spec->per_alloc() || one.spec->sticky(); });
}

bool VolumeMatch::is_of_group(const model::HostVolumeClaim& claim) const {
    return claim.job_id() == job_->id() && claim.task_group_name() == group_->name();
}

void VolumeMatch::set_name(const std::string& alloc_name) {
    for (auto& request : requests_) {
        request.source = model::volume_source(*request.spec, alloc_name);
        request.claimed = nullptr;
        if (!request.spec->sticky()) continue;
        uint64_t last_use = 0;  // a restore by an older version may have left several claims
        for (const auto& volume :
             state_->volumes.in(Volumes::ByName, pair_key(job_->namespace_(), request.source)))
            for (const auto& claim : volume->claims())
                if (is_of_group(claim) && claim.alloc_name() == alloc_name &&
                    claim.modify_index() >= last_use) {
                    request.claimed = volume;
                    last_use = claim.modify_index();
                }
        request.claimed_node.clear();
        if (request.claimed)
            request.claimed_node = request.claimed->node_id();
        else if (const auto last = request.static_claims.find(alloc_name);
                 last != request.static_claims.end())
            request.claimed_node = last->second->alloc->node_id();
    }
}

RowPtr<Volumes> VolumeMatch::dynamic_volume(const model::Node& node, const std::string& name) const {
    RowPtr<Volumes> volume;
    state_->volumes.each_in(Volumes::ByNode, node.id(), [&](const RowPtr<Volumes>& one) {
        if (one->name() == name && one->namespace_() == job_->namespace_()) volume = one;
        return !volume;
    });
    return volume;
}

std::optional<VolumeMatch::Mismatch> VolumeMatch::fault_on(const model::Node& node) const {
    std::optional<Mismatch> first;  // by name, since the order of a protobuf map varies
    for (const auto& [block, spec] : group_->volumes()) {
        if (spec.type() == model::kCsiVolume) continue;
        const auto request = std::ranges::find(requests_, block, &Request::block);
        const auto& name = request == requests_.end() ? spec.source() : request->source;
        const auto dynamic = node.host_volumes().contains(name) ? nullptr : dynamic_volume(node, name);
        const auto fault = model::volume_fault(node, dynamic ? dynamic->id() : name);
        if (fault.empty()) continue;
        Mismatch found{kVolumeFault, "host volume " + name, "unavailable: " + fault};
        if (!first || found.what < first->what) first = std::move(found);
    }
    return first;
}

// Returns why the host volume cannot be used, or "" on success. Only dynamic volumes are added to `out`.
std::string VolumeMatch::match_host(const Request& request, const model::Node& node, const NodeUsage& usage,
                                    Assigned& out) const {
    const auto& spec = *request.spec;
    if (!request.claimed_node.empty() && request.claimed_node != node.id()) {
        const auto holder = state_->node(request.claimed_node);
        return model::claimed_volume_text(
            request.claimed_node, !holder ? "purged"
                                  : holder->status() == model::kNodeStatusReady && !node_ready(*holder)
                                      ? "ineligible"
                                      : holder->status());
    }
    if (const auto own = node.host_volumes().find(request.source); own != node.host_volumes().end())
        return own->second.read_only() && !spec.read_only() ? "read-only" : "";
    const auto volume = dynamic_volume(node, request.source);
    if (!volume) return "not found";
    if (volume->state() != model::kVolumeReady) return volume->state();
    if (!model::volume_allows(*volume, spec))
        return "does not support " + std::string(model::access_mode_of(spec));
    model::AllocVolume given;
    given.set_id(volume->id());
    given.set_path(volume->host_path());
    given.set_writes(!spec.read_only());
    given.set_alone(given.writes() && model::access_mode_of(spec) == model::kSingleWriter);
    given.set_sticky(spec.sticky());
    if (!usage.may_write(given)) return "written by another allocation";
    const auto& claims = volume->claims();
    if (given.alone() && given.sticky() && !request.claimed &&
        std::any_of(claims.begin(), claims.end(), [this](const auto& claim) { return is_of_group(claim); }))
        return "claimed by another allocation";
    out[request.block] = std::move(given);
    return "";
}

// Returns why the CSI volume cannot be used on the node, or "" on success. The job's own claims are not
// conflicts, because the client waits for the replaced allocations to end before it claims the volume.
std::string VolumeMatch::match_csi(const Request& request, const model::Node& node, const NodeUsage& usage,
                                   Assigned& out) const {
    const auto key = pair_key(job_->namespace_(), request.source);
    const auto volume = state_->csi_volumes.get(key);
    if (!volume) return "not registered";
    if (volume->deleting()) return "being deleted";
    auto claim = model::csi_claim_of(*request.spec);
    claim.set_node_id(node.id());
    if (!model::csi_allows(*volume, claim.mode()))
        return fmt::format("does not support {} with {}", claim.mode().access_mode(),
                           claim.mode().attachment_mode());
    for (const auto& other : volume->claims())
        if (other.job_id() != job_->id() && model::csi_claims_conflict(claim, other))
            return fmt::format("claimed by job {:?}", other.job_id());
    const auto& id = volume->plugin_id();
    const auto plugin = node.csi_node_plugins().find(id);
    if (plugin == node.csi_node_plugins().end())
        return fmt::format("requires plugin {:?}, which the node lacks", id);
    if (!plugin->second.healthy()) return fmt::format("plugin {:?} is unhealthy", id);
    const auto& info = plugin->second.node_info();
    if (!model::csi_topology_matches(*volume, info)) return "in another topology";
    std::set<std::string> mounted = {key};
    for (const auto& [of, other] : usage.csi_volumes)
        if (of == id) mounted.insert(other);
    for (const auto& [block, given] : out)
        if (given.csi_plugin() == id) mounted.insert(pair_key(job_->namespace_(), given.id()));
    if (info.max_volumes() > 0 && std::ssize(mounted) > info.max_volumes())
        return fmt::format("exceeds the volume limit ({}) of plugin {:?}", info.max_volumes(), id);
    out[request.block].set_id(volume->id());
    out[request.block].set_csi_plugin(id);
    return "";
}

std::optional<VolumeMatch::Assigned> VolumeMatch::on(const model::Node& node, const NodeUsage& usage,
                                                     Mismatch* mismatch) const {
    Assigned out;
    for (const auto& request : requests_) {
        const bool of_plugin = request.spec->type() == model::kCsiVolume;
        auto problem =
            of_plugin ? match_csi(request, node, usage, out) : match_host(request, node, usage, out);
        if (problem.empty()) continue;
        if (mismatch)
            *mismatch = {of_plugin ? kNoCsiVolumes : kNoVolumes,
                         (of_plugin ? "CSI volume " : "host volume ") + request.source, std::move(problem)};
        return std::nullopt;
    }
    return out;
}

}  // namespace drover::server
