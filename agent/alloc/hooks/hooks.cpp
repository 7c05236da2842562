// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/hooks/hooks.h"

#include "agent/alloc/hooks/csi_hook.h"
#include "agent/alloc/hooks/factories.h"
#include "agent/alloc/hooks/handover_hook.h"
#include "agent/alloc/hooks/services_hook.h"
#include "agent/alloc/hooks/transparent_hook.h"

namespace drover::agent {

std::span<const AllocHook> alloc_hooks() {
    static constexpr AllocHook kHooks[] = {
        {"handover", make_handover_hook},  // first: the predecessors may hold volumes and ports
        {"csi", make_csi_hook},
        {"network", make_network_hook},
        {"transparent_proxy", make_transparent_hook},
        {"services", make_group_services_hook},
    };
    return kHooks;
}

}  // namespace drover::agent
