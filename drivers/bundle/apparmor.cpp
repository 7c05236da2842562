// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/apparmor.h"

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::drivers::oci {
namespace {

constexpr int64_t kAppArmorParserNs = 10 * kSecond;

Status run_apparmor_parser(const std::string& folders) {
    const auto parser = find_program("apparmor_parser", folders);
    if (!parser) return Error(Code::NotFound, "apparmor_parser is not installed");
    // The rule `file` makes programs inherit the profile. Complain mode allows operations that have no rule.
    const std::string profile = fmt::format(
        "profile {} flags=(complain,attach_disconnected,mediate_deleted) {{\n"
        "  capability, change_profile, dbus, file, mount, network, pivot_root, ptrace, signal, umount, "
        "unix,\n"
        "}}\n",
        kAppArmorProfile);
    DROVER_TRY(const auto done, run_command({*parser, "--replace", "--skip-cache"},
                                            {.timeout_ns = kAppArmorParserNs, .input = profile}));
    if (done.exit_code == 0) return {};
    return make_error(Code::FailedPrecondition, "{}: exited with code {}: {}", *parser, done.exit_code,
                      trim(done.both()));
}

}  // namespace

bool load_apparmor_profile(const std::string& profile_list, const std::string& folders) {
    const auto listed = read_file(profile_list);  // each line is "NAME (MODE)"
    if (!listed) return false;
    if (("\n" + *listed).find(fmt::format("\n{} (", kAppArmorProfile)) != std::string::npos) return true;
    const Status loaded = run_apparmor_parser(folders);
    if (!loaded)
        log::warn("runtime", "cannot load the AppArmor profile, so containers run without one",
                  {{"error", loaded.error().message()}});
    return loaded.has_value();
}

}  // namespace drover::drivers::oci
