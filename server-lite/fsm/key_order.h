// SPDX-License-Identifier: Apache-2.0
// Iterates over a protobuf map in key order. The map's own order is random, so an FSM command that used it
// would emit its changes in a different order on each server.
#pragma once
#include <map>
#include <string>

namespace drover::server {

template <class Map>
std::map<std::string, typename Map::mapped_type> in_key_order(const Map& map) {
    return {map.begin(), map.end()};
}

}  // namespace drover::server
