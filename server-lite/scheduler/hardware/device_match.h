// SPDX-License-Identifier: Apache-2.0
// Which device groups of a node answer to a job's request, and how well: by name, and by constraints and
// affinities on attributes that have types and units, so that "2 GiB" is more than "1500 MB". Used by
// hardware_offer.cpp. Pure.
#pragma once
#include <optional>
#include <string>
#include <string_view>

#include "proto/model/model.pb.h"

namespace drover::server {

// Whether a device group of the node answers to the request's name (type, vendor/type, vendor/type/name) and
// constraints.
bool device_matches(const model::RequestedDevice& request, const model::NodeDeviceResource& device);

// The same without the constraints.
bool device_named(const model::RequestedDevice& request, const model::NodeDeviceResource& device);

// How many instances are asked for.
size_t device_count(const model::RequestedDevice& request);

// Whether this instance of a group that matches may be given: constraints on ${device.ids} choose among instances too.
bool instance_matches(const model::RequestedDevice& request, const model::NodeDeviceResource& device,
                      const std::string& id);
// How an instance is called in NodeUsage::devices.
std::string device_key(const model::NodeDeviceResource& device, const std::string& id);
// Whether it has a constraint on ids.
bool picks_instances(const model::RequestedDevice& request);
// In words, a constraint whose two sides the group has and that are of different kinds or units; empty: there
// is none.
std::string incomparable_constraint(const model::RequestedDevice& request,
                                    const model::NodeDeviceResource& device);

// The sum of the weights of those affinities of the request that hold for the group. Within -w and w, where w is what
// device_affinity_weight() says of the request.
double device_affinity(const model::RequestedDevice& request, const model::NodeDeviceResource& device);
double device_affinity_weight(const model::RequestedDevice& request);

// A job's text as an attribute: a whole or other number with or without a unit ("16GiB", "1.5 GHz"), true or false,
// else text.
model::Attribute parse_attribute(std::string_view text);

// Less than 0, 0, more than 0. Empty when the two cannot be compared: different kinds, or units of different things.
std::optional<int> compare_attributes(const model::Attribute& left, const model::Attribute& right);

// One comparison; an attribute that was not found is empty. What cannot be compared holds for no operand.
bool check_device_constraint(std::string_view operand, const std::optional<model::Attribute>& left,
                             const std::optional<model::Attribute>& right);

}  // namespace drover::server
