// SPDX-License-Identifier: Apache-2.0
// The TOML encoder for toTOML.
#pragma once
#include <string>

#include "template/value.h"

namespace drover::templates {

// Throws Failure for values that TOML cannot represent.
std::string to_toml(const Value& value);

}  // namespace drover::templates
