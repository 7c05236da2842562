// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <map>

namespace drover::model {

// Sorts a protobuf map, whose iteration order differs between runs.
template <class Map>
auto sorted(const Map& map) {
    return std::map<typename Map::key_type, typename Map::mapped_type>(map.begin(), map.end());
}

}  // namespace drover::model
