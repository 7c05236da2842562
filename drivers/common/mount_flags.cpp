// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/mount_flags.h"

#include <sys/mount.h>
#include <sys/statvfs.h>

#include <array>

namespace drover::drivers {

Result<MountRestrictions> mount_restrictions(const std::string& path) {
    struct Restriction {
        unsigned long reported, flag;
        const char* option;
    };
    constexpr unsigned long kReportedNosymfollow = 0x2000;  // glibc 2.36 has no ST_NOSYMFOLLOW
    constexpr auto kRestrictions =
        std::to_array<Restriction>({{ST_RDONLY, MS_RDONLY, "ro"},
                                    {ST_NOSUID, MS_NOSUID, "nosuid"},
                                    {ST_NODEV, MS_NODEV, "nodev"},
                                    {ST_NOEXEC, MS_NOEXEC, "noexec"},
                                    {kReportedNosymfollow, MS_NOSYMFOLLOW, "nosymfollow"}});
    struct statvfs info {};
    if (::statvfs(path.c_str(), &info) != 0)
        return Error::from_errno("read the mount options of " + path).with_retry(Retry::Yes);
    MountRestrictions found;
    for (const auto& [reported, flag, option] : kRestrictions) {
        if ((info.f_flag & reported) == 0) continue;
        found.flags |= flag;
        found.options.emplace_back(option);
    }
    return found;
}

}  // namespace drover::drivers
