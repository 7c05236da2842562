// SPDX-License-Identifier: Apache-2.0
// Decides whether the node's containers-policy.json(5) restricts an image. skopeo enforces the restrictions.
#pragma once
#include <string_view>

#include "base/image_ref.h"

namespace drover::drivers::images {

// Returns true only if the policy is well-formed and has no requirement for this fully qualified image.
bool policy_accepts_anything(std::string_view policy, const ImageRef& image);

// Returns whether the node has a policy that may reject the image.
bool needs_policy_check(const ImageRef& image);

}  // namespace drover::drivers::images
