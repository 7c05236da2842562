// SPDX-License-Identifier: Apache-2.0
// An AppArmor profile that allows everything, and that programs inherit. Without one, AppArmor would confine
// an image's programs with the host's profiles for the same paths.
#pragma once
#include <string>

#include "base/search_path.h"

namespace drover::drivers::oci {

// A loaded profile is never replaced, so other rules need another name.
inline constexpr char kAppArmorProfile[] = "drover-default";

// Loads the profile, unless the kernel's `profile_list` has it. Returns false if AppArmor is off, or if
// loading fails, which is logged.
bool load_apparmor_profile(const std::string& profile_list = "/sys/kernel/security/apparmor/profiles",
                           const std::string& folders = kDefaultPath);

}  // namespace drover::drivers::oci
