// SPDX-License-Identifier: Apache-2.0
// What nodes say of the services that their allocations offer. StateWriter removes those of whatever ends.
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
    for (const auto& said : command.services()) {
        const auto record = w.state().alloc(said.alloc_id());
        if (!record || record->alloc->node_id() != node_id || model::client_terminal(*record->alloc))
            continue;
        const auto before = services.get(said.id());
        if (before && before->alloc_id() != said.alloc_id()) continue;
        given.insert(said.id());
        auto service = said;
        service.set_namespace_(record->alloc->namespace_());
        service.set_job_id(record->alloc->job_id());
        service.set_node_id(node_id);
        service.set_datacenter(node->datacenter());
        service.set_status(worst(service.checks()));
        service.set_create_index(before ? before->create_index() : w.index());
        service.set_modify_index(before ? before->modify_index() : w.index());
        if (before && google::protobuf::util::MessageDifferencer::Equals(*before, service))
            continue;  // sent again, to be sure
        service.set_modify_index(w.index());
        w.put<ServiceRegistrations>(std::make_shared<const model::ServiceRegistration>(std::move(service)));
    }
    if (command.all())
        for (const auto& service : services.in(ServiceRegistrations::ByNode, node_id))
            if (!given.contains(service->id())) w.remove<ServiceRegistrations>(service->id());
    return {};
}

}  // namespace drover::server
