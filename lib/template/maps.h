// SPDX-License-Identifier: Apache-2.0
// Mutating operations on template maps.
#pragma once
#include "template/value.h"

namespace drover::templates {

// Sets map[key] to `value`. Throws Failure if the map would then contain itself, because a cycle could be
// neither printed nor freed.
void put(const Value& map, const Value& key, Value value);

enum class Prefer { Existing, New };
// Merges `from` into `into`, recursing where both have a map.
void merge(const Value& into, const Value& from, Prefer prefer, int depth = 0);

Value deep_copy(const Value& value, int depth = 0);

}  // namespace drover::templates
