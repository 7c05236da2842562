// SPDX-License-Identifier: Apache-2.0
// The allocation's volumes of storage plugins: mounted before its first task starts, unmounted after the
// last.
#pragma once
#include "agent/alloc/hooks/hooks.h"

namespace drover::agent {

std::shared_ptr<LifecycleHook> make_csi_hook(AllocControl& control);

}  // namespace drover::agent
