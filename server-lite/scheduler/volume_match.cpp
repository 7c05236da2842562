// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/volume_match.h"

#include "model/volumes.h"

namespace drover::server {

bool is_matched_late(const State& state, const model::Job& job, const model::VolumeRequest& request) {
    if (request.type() == "csi") return false;
    bool made = false;
    state.volumes.each_in(Volumes::ByName, pair_key(job.namespace_(), request.source()), [&](const auto&) {
        made = true;
        return false;
    });
    return made || request.per_alloc();
}

VolumeMatch::VolumeMatch(const State& state, const model::Job& job, const model::TaskGroup& group)
    : state_(&state), job_(&job), group_(&group) {
    for (const auto& [block, request] : group.volumes())
        if (is_matched_late(state, job, request))
            requests_.push_back({block, &request, request.source(), nullptr});
    std::ranges::sort(requests_, {}, &Request::block);
}

bool VolumeMatch::by_name() const {
    return std::ranges::any_of(
        requests_, [](const Request& one) { return one.asked->per_alloc() || one.asked->sticky(); });
}

bool VolumeMatch::is_of_group(const model::HostVolumeClaim& claim) const {
    return claim.job_id() == job_->id() && claim.task_group_name() == group_->name();
}

void VolumeMatch::set_name(const std::string& alloc_name) {
    for (auto& request : requests_) {
        request.source = model::volume_source(*request.asked, alloc_name);
        request.claimed = nullptr;
        if (!request.asked->sticky()) continue;
        for (const auto& volume :
             state_->volumes.in(Volumes::ByName, pair_key(job_->namespace_(), request.source)))
            for (const auto& claim : volume->claims())
                if (is_of_group(claim) && claim.alloc_name() == alloc_name) request.claimed = volume;
    }
}

// What is wrong; empty when the volume is in `out`, or is one of the node's configuration.
std::string VolumeMatch::give(const Request& request, const model::Node& node, const NodeUsage& usage,
                              Given& out) const {
    const auto& asked = *request.asked;
    if (request.claimed && request.claimed->node_id() != node.id()) return "claimed on another node";
    if (const auto own = node.host_volumes().find(request.source); own != node.host_volumes().end())
        return own->second.read_only() && !asked.read_only() ? "only for reading" : "";
    RowPtr<Volumes> volume;
    state_->volumes.each_in(Volumes::ByNode, node.id(), [&](const RowPtr<Volumes>& one) {
        if (one->name() == request.source && one->namespace_() == job_->namespace_()) volume = one;
        return !volume;
    });
    if (!volume) return "not there";
    if (volume->state() != model::kVolumeReady) return volume->state();
    if (!model::volume_allows(*volume, asked)) return "not for " + std::string(model::access_mode_of(asked));
    model::AllocVolume given;
    given.set_id(volume->id());
    given.set_path(volume->host_path());
    given.set_writes(!asked.read_only());
    given.set_alone(given.writes() && model::access_mode_of(asked) == model::kSingleWriter);
    given.set_sticky(asked.sticky());
    if (!usage.may_write(given)) return "written by another allocation";
    const auto& claims = volume->claims();
    if (given.alone() && given.sticky() && !request.claimed &&
        std::any_of(claims.begin(), claims.end(), [this](const auto& claim) { return is_of_group(claim); }))
        return "claimed by another allocation";
    out[request.block] = std::move(given);
    return "";
}

std::optional<VolumeMatch::Given> VolumeMatch::on(const model::Node& node, const NodeUsage& usage,
                                                  std::pair<std::string, std::string>* trouble) const {
    Given out;
    for (const auto& request : requests_) {
        auto wrong = give(request, node, usage, out);
        if (wrong.empty()) continue;
        if (trouble) *trouble = {request.source, std::move(wrong)};
        return std::nullopt;
    }
    return out;
}

}  // namespace drover::server
