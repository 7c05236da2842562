// SPDX-License-Identifier: Apache-2.0
// Runs a container in a user namespace, for isolation level restricted. Files keep their numeric owners: the
// container's root is an unprivileged user of the host, and still owns what root owns in the image and in
// mounts.
#pragma once
#include "drivers/bundle/user_namespace.h"
#include "drivers/images/image.h"
#include "drover/process_task.h"
#include "drover/types.h"

namespace drover::drivers::oci {

// Each job namespace has its own range, unless two names collide, which shares only per-user kernel limits.
// A user that an operator mapped keeps its IDs, so that file servers recognize it.
IdMap id_map_of(const sdk::TaskConfig& task);

// Returns the image with ID-mapped layers. `store_dir` contains all layers.
Result<images::Image> map_layers(images::Image image, const std::string& store_dir, IdMapper& mapper);
// Maps the bundle's bind mounts, and gives the container's root what the driver created in `writable_dir`.
// Returns the destinations of those that cannot be mapped.
Result<std::vector<std::string>> map_mounts(const IdMap& ids, const std::string& writable_dir,
                                            IdMapper& mapper, Bundle& bundle);
// In a volume, the container's root owns files as the host's root. Returns true if the task has such a
// volume.
bool must_deny_setuid(const sdk::TaskConfig& task);
bool denies_setuid(const std::string& dir);  // the same for an existing bundle

// Completes that denial for a ProcessSpec or an ExecProgram that runs the runtime. Its profile cannot do
// this: openat2 has the mode in memory, and a rule for fchmodat2 is ignored if libseccomp does not know that
// call.
template <class Program>
void deny_newer_calls(const std::string& shim, Program& program) {
    program.args.insert(program.args.begin(), {"no-new-calls", program.command});
    program.command = shim;
}

// Completes the bundle in `dir`, and writes its configuration.
Status write_userns_config(const sdk::TaskConfig& task, const IdMap& ids, const std::string& dir,
                           Bundle& bundle);
// Makes the runtime read that configuration, and start in the allocation's network.
Status launch_in_user_namespace(const sdk::TaskConfig& task, const std::string& dir, sdk::ProcessSpec& spec);

}  // namespace drover::drivers::oci
