// SPDX-License-Identifier: Apache-2.0
// Cgroups for the agent's helper processes (plugins and logd). They are created with libcgroup, so that the
// operator's cgconfig applies. Task cgroups use Cgroup::create() instead; see docs/decisions/0005.
#pragma once
#include "cgroup/cgroup.h"

namespace drover::cgroup {

// Returns the paths of libcgroup's configuration files, /etc/cgconfig.conf and /etc/cgconfig.d/*.conf, if
// they exist.
std::vector<std::string> cgconfig_files();

// Returns the settings in a cgconfig file that the kernel does not offer in `group`, as with cgroup v1's
// names on v2. Ignores the controllers that `group` does not have.
std::vector<std::string> unknown_settings(const std::string& file, const Cgroup& group);

// Creates the cgroup and its missing parents. If a cgconfig file has a `template` section whose name is a new
// cgroup's path, that section's settings are applied. Existing cgroups are not changed. Thread-safe.
Result<Cgroup> make_service_group(const std::string& path,
                                  const std::vector<std::string>& configuration = cgconfig_files());

}  // namespace drover::cgroup
