// SPDX-License-Identifier: Apache-2.0
// Gives a container whose root consists of host directories its own hosts, resolv.conf and account files.
//
// They cannot be mounted on names in a bind mount of the host's /etc: when the host renames another file over
// such a name, the kernel detaches the mount.
#pragma once
#include "drivers/bundle/bundle.h"
#include "drover/types.h"

namespace drover::drivers::oci {

using EtcFiles = std::map<std::string, std::string>;  // contents by name

// Returns the files that differ from the host's. If they include resolv.conf, removes systemd-resolved's
// sockets from `root`, through which the C library would bypass it.
EtcFiles generate_etc_files(const sdk::TaskConfig& task, HostView& root);

// Writes the files to the bundle `dir`, and makes them entries of `root`. The host's other files in /etc
// become links.
Status add_to_view(const EtcFiles& files, const std::string& dir, const std::vector<std::string>& hidden,
                   HostView& root);

// For an /etc that the host does not change, or that is an overlay. Call it after make_layers().
Status add_to_bundle(const EtcFiles& files, const std::string& dir, Bundle& bundle);

}  // namespace drover::drivers::oci
