// SPDX-License-Identifier: Apache-2.0
// Applies changes to dynamic host volumes and their claims.
#include "base/uuid.h"
#include "model/volumes.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/fsm/key_order.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

constexpr size_t kVolumesPerNodeMax = 1000;

// Wakes blocking queries on the volume's node, whose API representation lists its ready volumes.
void touch_node_of(StateWriter& w, const model::HostVolume& volume) {
    if (const auto node = w.state().node(volume.node_id()); node && has(w.state(), Feature::VolumeLifecycle))
        w.put_node(*node);
}

void remove_volume(StateWriter& w, const model::HostVolume& volume) {
    if (volume.state() == model::kVolumeReady) touch_node_of(w, volume);
    w.remove<Volumes>(volume.id());
}

// Returns the allocations that prevent the volume's deletion. Those that are stopping only delay it.
std::vector<AllocPtr> blocking_allocs(StateWriter& w, const model::HostVolume& volume) {
    auto users = w.state().volume_allocs(volume);
    if (!has(w.state(), Feature::VolumeLifecycle)) return users;
    std::erase_if(users, [&](const AllocPtr& user) {
        const auto job = w.state().job(user->brief.ns, user->brief.job_id);
        return user->brief.server_terminal || !job || job->stop();
    });
    return users;
}

void put_volume(StateWriter& w, model::HostVolume volume) {
    const auto before = w.state().volumes.get(volume.id());
    if ((before && before->state() == model::kVolumeReady) != (volume.state() == model::kVolumeReady))
        touch_node_of(w, volume);
    if (volume.create_time() == 0) volume.set_create_time(w.time());
    volume.set_modify_time(w.time());
    put_row<Volumes>(w, std::move(volume));
}

Status upsert_volume(StateWriter& w, model::HostVolume volume) {
    if (const auto before = w.state().volumes.get(volume.id())) {
        if (before->state() == model::kVolumeDeleted)
            return make_error(Code::FailedPrecondition, "volume {} is being deleted", volume.id());
        volume.set_create_time(before->create_time());
        *volume.mutable_claims() = before->claims();
    } else {
        const auto others = w.state().volumes.in(Volumes::ByNode, volume.node_id());
        if (others.size() >= kVolumesPerNodeMax)
            return make_error(Code::FailedPrecondition, "node {} has reached the limit of {} volumes",
                              short_id(volume.node_id()), others.size());
        for (const auto& other : others)
            if (other->name() == volume.name() && other->namespace_() == volume.namespace_())
                return make_error(Code::FailedPrecondition, "node {} already has a volume named {:?}: {}",
                                  short_id(volume.node_id()), volume.name(), other->id());
    }
    put_volume(w, std::move(volume));
    return {};
}

Status delete_volume(StateWriter& w, const cmd::VolumeChange& change) {
    const auto found = w.state().volumes.get(change.delete_id());
    if (!found) return make_error(Code::NotFound, "volume not found");
    auto volume = *found;
    if (!change.delete_claim().empty()) {
        auto& claims = *volume.mutable_claims();
        claims.erase(std::remove_if(claims.begin(), claims.end(),
                                    [&](const auto& claim) { return claim.id() == change.delete_claim(); }),
                     claims.end());
        put_volume(w, std::move(volume));
        return {};
    }
    if (const auto users = blocking_allocs(w, volume); !users.empty())
        return make_error(Code::FailedPrecondition, "volume {} is in use by {} allocation{} {} of job {:?}",
                          volume.id(), users.size(), users.size() == 1 ? ":" : "s, including",
                          short_id(users[0]->alloc->id()), users[0]->alloc->job_id());
    if (change.force() || volume.plugin_id().empty() || !w.state().node(volume.node_id())) {
        remove_volume(w, volume);
        return {};
    }
    volume.set_state(std::string(model::kVolumeDeleted));
    volume.clear_error();
    put_volume(w, std::move(volume));
    return {};
}

void record_volume_result(StateWriter& w, const model::HostVolume& done) {
    const auto found = w.state().volumes.get(done.id());
    if (!found || found->modify_index() != done.modify_index()) return;
    if (found->state() == model::kVolumeDeleted && done.error().empty()) return remove_volume(w, *found);
    auto volume = *found;
    volume.set_state(std::string(done.error().empty() ? model::kVolumeReady : model::kVolumeUnavailable));
    volume.set_error(done.error());
    if (done.error().empty()) {
        volume.set_host_path(done.host_path());
        volume.set_capacity_bytes(done.capacity_bytes());
    }
    put_volume(w, std::move(volume));
}

// A replica has one claim for each volume name: the one that was used last. Removes its older claims on other
// volumes, or returns false if it has a newer claim.
bool supersede_claims(StateWriter& w, const model::HostVolume& volume, const std::string& job_id,
                      const std::string& alloc_name, uint64_t used_at) {
    const auto is_own = [&](const auto& claim) {
        return claim.job_id() == job_id && claim.alloc_name() == alloc_name;
    };
    const auto namesakes =
        w.state().volumes.in(Volumes::ByName, pair_key(volume.namespace_(), volume.name()));
    for (const auto& other : namesakes)
        for (const auto& claim : other->claims())
            if (is_own(claim) && claim.modify_index() > used_at) return false;
    for (const auto& other : namesakes) {
        if (other->id() == volume.id() || std::ranges::none_of(other->claims(), is_own)) continue;
        auto freed = *other;
        auto& claims = *freed.mutable_claims();
        claims.erase(std::remove_if(claims.begin(), claims.end(), is_own), claims.end());
        put_volume(w, std::move(freed));
    }
    return true;
}

}  // namespace

Status volume_change(StateWriter& w, const cmd::VolumeChange& change) {
    if (change.has_put()) return upsert_volume(w, change.put());
    if (!change.delete_id().empty()) return delete_volume(w, change);
    for (const auto& done : change.done()) record_volume_result(w, done);
    return {};
}

void claim_volumes(StateWriter& w, const model::Allocation& alloc) {
    for (const auto& [block, given] : in_key_order(alloc.volumes()))
        if (const auto found = given.sticky() ? w.state().volumes.get(given.id()) : nullptr)
            w.rules().claim_volume(w, *found, alloc);
}

void CommandRules::claim_volume(StateWriter& w, const model::HostVolume& volume,
                                const model::Allocation& alloc) const {
    if (volume.node_id() != alloc.node_id() || volume.namespace_() != alloc.namespace_()) return;
    if (supersede_claims(w, volume, alloc.job_id(), alloc.name(), alloc.create_index()))
        put_claim(w, volume, alloc, alloc.create_index());
}

void put_claim(StateWriter& w, model::HostVolume volume, const model::Allocation& alloc, uint64_t used_at) {
    auto& claims = *volume.mutable_claims();
    const auto held = std::find_if(claims.begin(), claims.end(), [&](const auto& one) {
        return one.job_id() == alloc.job_id() && one.alloc_name() == alloc.name();
    });
    if (held != claims.end()) {
        held->set_alloc_id(alloc.id());
        held->set_modify_index(used_at);
        return put_volume(w, std::move(volume));
    }
    auto& claim = *volume.add_claims();
    // Every server must derive the same claim ID, so it is built from half of the allocation ID and half of
    // the volume ID.
    constexpr size_t kHalf = 18;
    claim.set_id(alloc.id().substr(0, kHalf) + volume.id().substr(std::min(kHalf, volume.id().size())));
    claim.set_namespace_(alloc.namespace_());
    claim.set_job_id(alloc.job_id());
    claim.set_task_group_name(alloc.task_group());
    claim.set_alloc_id(alloc.id());
    claim.set_alloc_name(alloc.name());
    claim.set_volume_id(volume.id());
    claim.set_volume_name(volume.name());
    claim.set_create_index(used_at);
    claim.set_modify_index(used_at);
    put_volume(w, std::move(volume));
}

void release_volumes(StateWriter& w, const AllocRecord& finished) {
    if (!has(w.state(), Feature::VolumeLifecycle)) return;
    for (const auto& volume : w.state().volumes.in(Volumes::ByNode, finished.brief.node_id)) {
        if (volume->state() != model::kVolumeDeleted) continue;
        const auto& used = finished.alloc->volumes();
        if (std::any_of(used.begin(), used.end(),
                        [&](const auto& one) { return one.second.id() == volume->id(); }))
            put_volume(w, *volume);
    }
}

void merge_volumes(StateWriter& w, const model::NodeInventory& inventory, uint64_t since) {
    const auto& volumes = w.state().volumes;
    const auto& held = inventory.volumes();
    for (const auto& saved : volumes.in(Volumes::ByNode, inventory.node_id())) {
        if (saved->create_index() > w.state().restored ||
            std::ranges::count(held, saved->id(), &model::HostVolume::id) > 0)
            continue;
        const bool replaced = std::ranges::any_of(held, [&](const model::HostVolume& other) {
            return other.name() == saved->name() && other.namespace_() == saved->namespace_() &&
                   other.create_index() > saved->create_index();
        });
        if (replaced) {
            remove_volume(w, *saved);
        } else if (saved->state() == model::kVolumeReady && !saved->plugin_id().empty()) {
            auto volume = *saved;
            volume.set_state(std::string(model::kVolumePending));
            put_volume(w, std::move(volume));
        }
    }
    for (auto volume : held) {
        // An older volume that the snapshot lacks was deleted by force. One without an index has an unknown
        // age.
        if (!is_uuid(volume.id()) || volumes.get(volume.id()) ||
            (volume.create_index() != 0 && volume.create_index() <= since))
            continue;
        volume.set_node_id(inventory.node_id());
        if (upsert_volume(w, volume)) continue;
        volume.set_name(fmt::format("{}-{}", volume.name(), short_id(volume.id())));
        (void)upsert_volume(w, std::move(volume));  // above the node's limit, the data stays unlisted
    }
}

void carry_over_claims(StateWriter& w, const State& previous) {
    if (!has(w.state(), Feature::UniqueVolumeClaims)) return;
    previous.volumes.each([&](std::string_view id, const RowPtr<Volumes>& later) {
        for (const auto& claim : later->claims()) {
            const auto found = w.state().volumes.get(id);
            if (!found || !w.state().job(claim.namespace_(), claim.job_id()) ||
                !supersede_claims(w, *found, claim.job_id(), claim.alloc_name(), claim.modify_index()))
                continue;
            auto volume = *found;
            auto& claims = *volume.mutable_claims();
            const auto held = std::find_if(claims.begin(), claims.end(), [&](const auto& one) {
                return one.job_id() == claim.job_id() && one.alloc_name() == claim.alloc_name();
            });
            (held == claims.end() ? *claims.Add() : *held) = claim;
            put_volume(w, std::move(volume));
        }
    });
}

void collect_node_volumes(StateWriter& w, const std::string& node_id) {
    const auto node = w.state().node(node_id);
    if (!node || !node->gc_volumes_on_node_gc() || !has(w.state(), Feature::VolumeLifecycle)) return;
    for (const auto& volume : w.state().volumes.in(Volumes::ByNode, node_id)) w.remove<Volumes>(volume->id());
}

}  // namespace drover::server
