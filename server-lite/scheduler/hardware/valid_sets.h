// SPDX-License-Identifier: Apache-2.0
// The sets of a group's devices that one request may get, where the plugin restricts them. Pure.
#pragma once
#include <string>
#include <vector>

#include "proto/model/node.pb.h"

namespace drover::server {

class ValidSets {
 public:
    // `first` is the index of the group's first device. All indexes count from the node's first.
    ValidSets(const model::NodeDeviceResource& group, size_t first);

    // Reduces `candidates` to a valid set of `count` devices, and leaves large sets free where it can.
    // Returns false, without changes, if there is none.
    bool choose(std::vector<size_t>& candidates, size_t count) const;
    // Returns true if the group has a valid set of this size, whether or not it is free.
    bool has_size(size_t count) const;
    // Returns text such as "sets of 1, 4 or 8".
    std::string describe() const;
    size_t hash() const;  // ignores the devices' IDs

 private:
    using Set = std::vector<size_t>;  // positions in the group
    Set choose_listed(const std::vector<bool>& is_free, size_t count) const;
    Set choose_connected(const std::vector<bool>& is_free, size_t count) const;
    std::vector<Set> components(std::vector<bool> is_free) const;

    size_t first_, size_;
    bool connected_;
    std::vector<Set> listed_;
    std::vector<Set> neighbors_;  // of each device, if sets must be connected
};

}  // namespace drover::server
