// SPDX-License-Identifier: Apache-2.0
// The hook `handover`. Before an allocation's first task starts, it waits for the predecessors on other nodes
// (AllocRegistry orders those on this one) and takes over their sticky disk. If the disk is unavailable, an
// event says why and the tasks start with an empty one. After the allocation has ended, the hook releases its
// own disk for garbage collection once no replacement needs it.
#pragma once
#include <memory>

#include "agent/alloc/hooks/hooks.h"

namespace drover::agent {

bool has_sticky_disk(const model::Allocation& alloc);

std::shared_ptr<LifecycleHook> make_handover_hook(AllocControl& control);

}  // namespace drover::agent
