// SPDX-License-Identifier: Apache-2.0
// Applies service registrations from nodes. StateWriter removes them when their allocation or node ends.
#include <google/protobuf/util/message_differencer.h>

#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"

namespace drover::server {
namespace {

std::string worst(const google::protobuf::RepeatedPtrField<model::ServiceCheckState>& checks) {
    std::string worst(model::kServicePassing);
    for (const auto& check : checks) {
        if (check.status() == model::kServiceCritical) return check.status();
        if (check.status() == model::kServiceWarning) worst = check.status();
    }
    return worst;
}

}  // namespace

Status service_update(StateWriter& w, const cmd::ServiceUpdate& command) {
    const auto& node_id = command.node_id();
    const auto& services = w.state().services;
    for (const auto& id : command.removed())
        if (const auto found = services.get(id); found && (node_id.empty() || found->node_id() == node_id))
            w.remove<ServiceRegistrations>(id);
    if (is_gone(w.state(), node_id)) return {};
    const auto node = w.state().node(node_id);
    std::set<std::string> given;
    for (const auto& reported : command.services()) {
        const auto record = w.state().alloc(reported.alloc_id());
        if (!record || record->alloc->node_id() != node_id || model::client_terminal(*record->alloc))
            continue;
        const auto before = services.get(reported.id());
        if (before && before->alloc_id() != reported.alloc_id()) continue;
        given.insert(reported.id());
        auto service = reported;
        service.set_namespace_(record->alloc->namespace_());
        service.set_job_id(record->alloc->job_id());
        service.set_node_id(node_id);
        service.set_datacenter(node->datacenter());
        service.set_status(worst(service.checks()));
        service.set_create_index(before ? before->create_index() : w.index());
        service.set_modify_index(before ? before->modify_index() : w.index());
        if (before && google::protobuf::util::MessageDifferencer::Equals(*before, service))
            continue;  // unchanged
        service.set_modify_index(w.index());
        w.put<ServiceRegistrations>(std::make_shared<const model::ServiceRegistration>(std::move(service)));
    }
    if (!command.all()) return {};
    for (const auto& service : services.in(ServiceRegistrations::ByNode, node_id))
        if (!given.contains(service->id())) w.remove<ServiceRegistrations>(service->id());
    if (node->restore().owes_services()) {
        auto synced = *node;
        synced.mutable_restore()->clear_owes_services();
        w.put_node(std::move(synced));
    }
    return {};
}

}  // namespace drover::server
