// SPDX-License-Identifier: Apache-2.0
// Dumps values with their types, for debugging templates with spew_sdump.
#pragma once
#include <span>
#include <string>

#include "template/value.h"

namespace drover::templates {

std::string spew_dump(std::span<const Value> values);

}  // namespace drover::templates
