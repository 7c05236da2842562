// SPDX-License-Identifier: Apache-2.0
#include "agent/task/shared_cores.h"

#include "base/strings.h"
#include "proto/model/model.pb.h"

namespace drover::agent {

void SharedCores::follow(const model::Node& node) {
    const auto& cores = node.node_resources().cpu().reservable_cpu_cores();
    const std::lock_guard lock(mutex_);
    if (std::ranges::equal(all_, cores)) return;
    all_.assign(cores.begin(), cores.end());
    for (const auto& changed : watchers_) changed();
}

std::string SharedCores::now() const {
    const std::lock_guard lock(mutex_);
    if (reserved_.empty()) return "";
    std::vector<std::string> left;
    for (const uint32_t core : all_)
        if (!reserved_.contains(core)) left.push_back(std::to_string(core));
    return join(left, ",");
}

std::shared_ptr<void> SharedCores::reserve(std::vector<uint32_t> cores) {
    change(cores, 1);
    return {this, [self = shared_from_this(), cores = std::move(cores)](void*) { self->change(cores, -1); }};
}

std::shared_ptr<void> SharedCores::watch(std::function<void()> changed) {
    const std::lock_guard lock(mutex_);
    return {this,
            [self = shared_from_this(), at = watchers_.insert(watchers_.end(), std::move(changed))](void*) {
                const std::lock_guard held(self->mutex_);
                self->watchers_.erase(at);
            }};
}

void SharedCores::change(const std::vector<uint32_t>& cores, int by) {
    const std::lock_guard lock(mutex_);
    for (const uint32_t core : cores)
        if (by > 0)
            reserved_.insert(core);
        else
            reserved_.erase(reserved_.find(core));
    for (const auto& changed : watchers_) changed();
}

}  // namespace drover::agent
