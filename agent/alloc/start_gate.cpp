// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/start_gate.h"

#include <algorithm>

#include "agent/alloc/alloc_spec.h"
#include "model/gangs.h"
#include "model/held_ports.h"
#include "model/status.h"

namespace drover::agent {
namespace {

constexpr int64_t kWholeResource = 1'000'000'000;
constexpr int64_t kUnused = 0;  // a claim that takes nothing, but needs the resource to be free

// The plugin and ID identify a device even if its model is renamed. A device and its parts exclude each
// other.
void claim_by_identity(const model::AllocatedDeviceResource& given, int index, int64_t parts,
                       std::map<std::string, int64_t>& claims) {
    const auto name = [&](const std::string& id) {
        return fmt::format("the device {} of {}", id, given.plugin());
    };
    const auto& id = given.device_ids(index);
    claims[name(id)] = std::min(claims[name(id)] + parts, kWholeResource);
    if (index >= given.parents_size() || given.parents(index).empty()) {
        claims.try_emplace("a part of " + name(id), kUnused);
        return;
    }
    claims["a part of " + name(given.parents(index))] = 1;
    claims.try_emplace(name(given.parents(index)), kUnused);
}

// Shares are rounded down, so that three thirds fit.
std::map<std::string, int64_t> exclusive_claims(const model::Allocation& alloc) {
    std::map<std::string, int64_t> claims;
    const auto claim = [&](const std::string& name, int64_t parts) {
        auto& sum = claims[name];
        sum = std::clamp<int64_t>(sum + parts, 1, kWholeResource);
    };
    model::each_held_port(alloc.allocated_resources(), [&](const std::string& ip, int64_t port) {
        claim(fmt::format("port {} of {}", port, ip), kWholeResource);
    });
    for (const auto& [name, task] : alloc.allocated_resources().tasks()) {
        for (const auto core : task.cpu().reserved_cores())
            claim(fmt::format("core {}", core), kWholeResource);
        for (const auto& device : task.devices())
            for (int i = 0; i < device.device_ids_size(); ++i) {
                const bool is_share = device.share() > 0 && device.share() < 1;
                const int64_t parts =
                    is_share ? std::max<int64_t>(1, static_cast<int64_t>(device.share() * kWholeResource))
                             : kWholeResource;
                claim(fmt::format("device {}/{}/{} {}", device.vendor(), device.type(), device.name(),
                                  device.device_ids(i)),
                      parts);
                // Without a class, an ID may name different devices in two groups.
                if (!device.device_class().empty()) claim_by_identity(device, i, parts, claims);
            }
    }
    for (const auto& [name, volume] : alloc.volumes())
        if (volume.writes()) claim("volume " + volume.id(), volume.alone() ? kWholeResource : 1);
    return claims;
}

std::vector<std::string> replaced_allocations(const model::Allocation& alloc) {
    std::vector<std::string> ids = {alloc.previous_allocation()};
    for (const auto& one : alloc.handover().predecessors()) ids.push_back(one.alloc_id());
    ids.insert(ids.end(), alloc.awaited_allocations().begin(), alloc.awaited_allocations().end());
    return ids;
}

}  // namespace

bool StartGate::has_predecessor(const model::Allocation& alloc) const {
    const auto is_here = [this](const std::string& id) { return entries_.contains(id); };
    return std::ranges::any_of(replaced_allocations(alloc), is_here) ||
           std::ranges::any_of(alloc.preempted_allocations(), is_here);
}

StartGate::Entry& StartGate::insert(const model::Allocation& alloc) {
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    remove(alloc.id());
    return entries_[alloc.id()] = {
               .claims = exclusive_claims(alloc),
               .name = fmt::format("{}/{}/{}", alloc.namespace_(), alloc.job_id(), alloc.name()),
               .gang = group && !group->gang().empty()
                           ? fmt::format("{}/{}/{}", alloc.namespace_(), alloc.job_id(), group->gang())
                           : "",
               .stopping = model::server_terminal(alloc),
               .urgent = is_urgent_stop(alloc)};
}

// The reason names no allocation of another job, whose namespace the reader may not be allowed to see.
std::string StartGate::add(const model::Allocation& alloc, const Ids& dropped) {
    auto& entry = insert(alloc);
    std::string reason;
    const auto await = [&](const std::string& id, const std::string& text) {
        if (id == alloc.id() || !entries_.contains(id)) return;
        entry.awaited.insert(id);
        if (reason.empty()) reason = text;
    };
    for (const auto& id : dropped) await(id, "Waiting for allocations that the restore stops");
    auto replaced = replaced_allocations(alloc);
    // The servers cannot name a predecessor that they have collected. A member of a gang may get the memory
    // of any earlier member.
    const bool recovers_together = model::recovers_together(alloc.job(), alloc.task_group());
    for (const auto& [id, other] : entries_)
        if (other.stopping && (other.name == entry.name || (recovers_together && other.gang == entry.gang)))
            replaced.push_back(id);
    for (const auto& id : replaced)
        await(id, fmt::format("Waiting for allocation {:.8}, which this one replaces, to end", id));
    for (const auto& id : alloc.preempted_allocations())
        await(id, "Waiting for the allocations that this one preempts to end");
    if (const auto busy = busy_resource(entry); reason.empty() && !busy.empty())
        reason = fmt::format("Waiting for {}, which another allocation still uses", busy);
    if (reason.empty())
        hold(entry);
    else
        waiting_.insert(alloc.id());
    return reason;
}

void StartGate::add_started(const model::Allocation& alloc) {
    hold(insert(alloc));
}

void StartGate::mark_stopping(const std::string& id, bool urgent) {
    const auto found = entries_.find(id);
    if (found == entries_.end()) return;
    found->second.stopping = true;
    found->second.urgent |= urgent;
}

void StartGate::mark_unlisted(const std::map<std::string, uint64_t>& list) {
    for (auto& [id, entry] : entries_) entry.stopping |= !list.contains(id);
}

bool StartGate::skip_wait(const std::string& id) {
    if (waiting_.erase(id) == 0) return false;
    hold(entries_.at(id));
    return true;
}

void StartGate::remove(const std::string& id) {
    const auto entry = entries_.extract(id);
    if (!entry || waiting_.erase(id) > 0) return;
    for (const auto& [name, parts] : entry.mapped().claims) {
        held_[name] -= parts;
        if (held_[name] == 0) held_.erase(name);
    }
}

StartGate::Decisions StartGate::advance() {
    Decisions decisions;
    std::erase_if(waiting_, [&](const std::string& id) {
        auto& entry = entries_.at(id);
        // A stopped allocation starts no task. It only outlasts the stopping ones that it is charged for.
        std::erase_if(entry.awaited, [&](const std::string& other) {
            const auto found = entries_.find(other);
            return found == entries_.end() || (entry.stopping && !found->second.stopping);
        });
        if (entry.urgent) hurry_awaited(entry, decisions);
        if (!entry.awaited.empty() || (!entry.stopping && !busy_resource(entry).empty())) return false;
        hold(entry);
        decisions.start.push_back(id);
        return true;
    });
    return decisions;
}

void StartGate::hurry_awaited(const Entry& entry, Decisions& decisions) {
    for (Ids pending = entry.awaited; !pending.empty();) {
        const auto found = entries_.find(pending.extract(pending.begin()).value());
        if (found == entries_.end() || std::exchange(found->second.urgent, true)) continue;
        decisions.hurry.push_back(found->first);
        pending.insert(found->second.awaited.begin(), found->second.awaited.end());
    }
}

std::string StartGate::busy_resource(const Entry& entry) const {
    for (const auto& [name, parts] : entry.claims) {
        const int64_t needed = parts == kUnused ? kWholeResource : parts;
        if (const auto held = held_.find(name); held != held_.end() && held->second + needed > kWholeResource)
            return name;
    }
    return "";
}

void StartGate::hold(const Entry& entry) {
    for (const auto& [name, parts] : entry.claims) held_[name] += parts;
}

}  // namespace drover::agent
