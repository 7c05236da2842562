// SPDX-License-Identifier: Apache-2.0
// transparent_proxy: before any task starts, the allocation's network sends all connections to its sidecar.
#pragma once
#include <memory>

namespace drover::agent {

class AllocControl;
class LifecycleHook;

std::shared_ptr<LifecycleHook> make_transparent_hook(AllocControl& control);

}  // namespace drover::agent
