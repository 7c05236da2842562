// SPDX-License-Identifier: Apache-2.0
// Changes to maps that a template holds.
#pragma once
#include "template/value.h"

namespace drover::templates {

// Refused where the map would come to hold itself: it could never be printed, nor given back.
void put(const Value& map, const Value& key, Value value);

enum class Prefer { There, New };
// Into the first, as deep as both have maps.
void merge(const Value& into, const Value& from, Prefer prefer, int depth = 0);

Value deep_copy(const Value& value, int depth = 0);

}  // namespace drover::templates
