// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/silent_services.h"

#include "model/status.h"

namespace drover::server {

uint64_t silent_mark_index(const State& state, std::string_view node_id) {
    uint64_t index = 0;
    state.services.each_in(ServiceRegistrations::ByNode, node_id, [&](const ServicePtr& instance) {
        if (instance->meta().contains(kNodeSilentMeta)) index = std::max(index, instance->modify_index());
    });
    return index;
}

bool SilentInstanceFilter::omits(const model::ServiceRegistration& instance) {
    if (!instance.meta().contains(kNodeSilentMeta)) return false;
    const auto is_usable = [](const ServicePtr& other) {
        return !other->meta().contains(kNodeSilentMeta) && other->status() != model::kServiceCritical &&
               !is_hidden_by_checks(*other);
    };
    const auto [entry, is_new] =
        has_alternative_.try_emplace(pair_key(instance.namespace_(), instance.service_name()));
    if (is_new)
        entry->second =
            std::ranges::any_of(state_.services.in(ServiceRegistrations::ByName, entry->first), is_usable);
    return entry->second;
}

bool is_hidden_by_checks(const model::ServiceRegistration& instance) {
    return instance.passing_only() && instance.status() != model::kServicePassing;
}

}  // namespace drover::server
