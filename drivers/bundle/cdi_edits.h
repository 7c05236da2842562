// SPDX-License-Identifier: Apache-2.0
// Applies Container Device Interface edits to an OCI bundle.
#pragma once
#include "cdi/spec.h"
#include "drivers/bundle/bundle.h"

namespace drover::drivers::oci {

// Adds variables, device nodes, groups, mounts and hooks. Reads the host's files, and changes none.
Status apply_cdi_edits(const cdi::Edits& edits, const HostView& host, Bundle& bundle);

// Lets the runtime create mount points in a read-only root, and hooks write to it. Each of the root's
// directories becomes an overlay, which the runtime makes read-only after the hooks have run. The layers are
// on a tmpfs at `dir`, which the caller unmounts. Call paths_to_mask() first. Does nothing for a writable
// root, or in a user namespace, where the runtime cannot mount overlays.
Status add_setup_layers(const HostView& host, const std::string& dir, Bundle& bundle);

}  // namespace drover::drivers::oci
