// SPDX-License-Identifier: Apache-2.0
// The hook `disk` of an allocation whose ephemeral_disk is sticky or migrates: before its first task starts,
// it takes over the disk of the one before it, from this node or from another. That is a best effort: when
// the disk cannot be had an event says why, and the tasks start with an empty one.
#pragma once
#include <memory>

namespace drover::agent {

class AllocControl;
class LifeHook;

std::shared_ptr<LifeHook> make_disk_hook(AllocControl& control);

}  // namespace drover::agent
