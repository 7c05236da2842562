// SPDX-License-Identifier: Apache-2.0
// Converts the catalog's nodes and instances to Consul's API types.
#pragma once
#include <vector>

#include "api/discovery/catalog.h"
#include "proto/consul/catalogue.pb.h"

namespace drover::discovery::consul_api {

consul::Node view_node(const Node& node);
consul::Service view_service(const Instance& instance);
consul::CatalogService view_catalog_service(const Instance& instance);
consul::Check view_node_check(const Node& node);
std::vector<consul::Check> view_checks(const Instance& instance);  // excludes the node's check
consul::ServiceEntry view_entry(const Instance& instance);

}  // namespace drover::discovery::consul_api
