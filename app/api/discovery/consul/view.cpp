// SPDX-License-Identifier: Apache-2.0
#include "api/discovery/consul/view.h"

#include "model/status.h"
#include "proto/model/service.pb.h"

namespace drover::discovery::consul_api {

using model::ServiceRegistration;

consul::Node view_node(const Node& node) {
    consul::Node out;
    out.set_id(node.id);
    out.set_node(node.name);
    out.set_address(node.address);
    out.set_datacenter(node.datacenter);
    (*out.mutable_tagged_addresses())["lan"] = node.address;
    out.mutable_meta()->insert(node.meta.begin(), node.meta.end());
    out.set_create_index(node.create_index);
    out.set_modify_index(node.create_index);
    return out;
}

consul::Service view_service(const Instance& instance) {
    const ServiceRegistration& service = *instance.service;
    consul::Service out;
    out.set_id(service.id());
    out.set_namespace_(service.namespace_());
    out.set_service(service.service_name());
    *out.mutable_tags() = service.tags();
    *out.mutable_meta() = service.meta();
    out.set_port(service.port());
    out.set_address(service.address());
    out.mutable_weights()->set_passing(1);
    out.mutable_weights()->set_warning(1);
    out.set_create_index(service.create_index());
    out.set_modify_index(service.modify_index());
    out.set_datacenter(instance.node->datacenter);
    return out;
}

consul::CatalogService view_catalog_service(const Instance& instance) {
    const auto node = view_node(*instance.node);
    const ServiceRegistration& service = *instance.service;
    consul::CatalogService out;
    out.set_id(node.id());
    out.set_node(node.node());
    out.set_address(node.address());
    out.set_datacenter(node.datacenter());
    *out.mutable_tagged_addresses() = node.tagged_addresses();
    *out.mutable_node_meta() = node.meta();
    out.set_namespace_(service.namespace_());
    out.set_service_id(service.id());
    out.set_service_name(service.service_name());
    out.set_service_address(service.address());
    *out.mutable_service_tags() = service.tags();
    *out.mutable_service_meta() = service.meta();
    out.set_service_port(service.port());
    out.mutable_service_weights()->set_passing(1);
    out.mutable_service_weights()->set_warning(1);
    out.set_create_index(service.create_index());
    out.set_modify_index(service.modify_index());
    return out;
}

// Uses Consul's ID and name for the node check, because some clients look for them.
consul::Check view_node_check(const Node& node) {
    consul::Check check;
    check.set_node(node.name);
    check.set_check_id("serfHealth");
    check.set_name("Serf Health Status");
    check.set_status(std::string(node.ready ? model::kServicePassing : model::kServiceCritical));
    check.set_output(node.ready ? "Agent alive and reachable" : "Agent not live or unreachable");
    check.set_create_index(node.create_index);
    check.set_modify_index(node.create_index);
    return check;
}

std::vector<consul::Check> view_checks(const Instance& instance) {
    const ServiceRegistration& service = *instance.service;
    std::vector<consul::Check> out;
    for (const auto& own : service.checks()) {
        auto& check = out.emplace_back();
        check.set_node(instance.node->name);
        check.set_check_id(fmt::format("{}:{}", service.id(), own.name()));
        check.set_name(own.name());
        check.set_status(own.status());
        check.set_output(own.output());
        check.set_namespace_(service.namespace_());
        check.set_service_id(service.id());
        check.set_service_name(service.service_name());
        *check.mutable_service_tags() = service.tags();
        check.set_create_index(service.create_index());
        check.set_modify_index(service.modify_index());
    }
    return out;
}

consul::ServiceEntry view_entry(const Instance& instance) {
    consul::ServiceEntry out;
    *out.mutable_node() = view_node(*instance.node);
    *out.mutable_service() = view_service(instance);
    *out.add_checks() = view_node_check(*instance.node);
    for (auto& check : view_checks(instance)) *out.add_checks() = std::move(check);
    return out;
}

}  // namespace drover::discovery::consul_api
