// SPDX-License-Identifier: Apache-2.0
// The catalogue's nodes and instances as Consul's API shows them. Pure.
#pragma once
#include <vector>

#include "api/discovery/catalog.h"
#include "proto/consul/catalogue.pb.h"

namespace drover::discovery::consul_api {

consul::Node view_node(const Node& node);
consul::Service view_service(const Instance& instance);
consul::CatalogService view_catalogue_service(const Instance& instance);
consul::Check view_node_check(const Node& node);
std::vector<consul::Check> view_checks(const Instance& instance);  // its own, without the node's
consul::ServiceEntry view_entry(const Instance& instance);

}  // namespace drover::discovery::consul_api
