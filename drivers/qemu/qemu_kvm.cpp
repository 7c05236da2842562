// SPDX-License-Identifier: Apache-2.0
#include "drivers/qemu/qemu_kvm.h"

#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>

#include "base/clock.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::drivers {
namespace {

constexpr int64_t kBootNs = 10 * kSecond;
constexpr int64_t kSlower = 3;  // than tcg, and a second: what a busy machine may make of it

// A guest that ends the emulator at once. The emulator reads its image from descriptor 3.
struct ProbeGuest {
    std::string image;
    std::vector<std::string> arguments;
    int exit_code;
};

ProbeGuest probe_guest(const std::string& emulator) {
    if (ends_with(emulator, "aarch64")) {
        // Firmware that calls PSCI's SYSTEM_OFF: mov w0, 8; movk w0, 0x8400, lsl 16; hvc 0.
        return {.image = std::string("\x00\x01\x80\x52\x00\x80\xb0\x72\x02\x00\x00\xd4", 12),
                .arguments = {"-machine", "virt,gic-version=max", "-cpu", "max", "-bios", "/proc/self/fd/3"},
                .exit_code = 0};
    }
    // An x86 boot sector: mov al, 0x15; out 0xf4, al; hlt.
    std::string sector("\xb0\x15\xe6\xf4\xf4", 5);
    sector.resize(510, '\0');
    return {.image = sector + "\x55\xaa",
            .arguments = {"-drive", "file=/proc/self/fd/3,format=raw,if=ide", "-device",
                          "isa-debug-exit,iobase=0xf4,iosize=0x04"},
            .exit_code = 0x15 << 1 | 1};  // what isa-debug-exit makes of 0x15
}

// A guest that does not boot may hang for ever: it must not outlive a plugin that is killed meanwhile.
std::vector<std::string> bound_to_us(const std::optional<sdk::ProcessUser>& user) {
    std::vector<std::string> out{"/usr/bin/setpriv", "--pdeathsig", "KILL"};
    if (!user) return out;
    out.insert(out.end(), {"--reuid", std::to_string(user->uid), "--regid", std::to_string(user->gid)});
    if (user->groups.empty())
        out.push_back("--clear-groups");
    else
        out.insert(out.end(), {"--groups", fmt::format("{}", fmt::join(user->groups, ","))});
    return out;
}

std::string rounded(int64_t ns) {
    return format_duration(ns / kMillisecond * kMillisecond);
}

// How long it took.
Result<int64_t> boot(const std::string& emulator, const std::string& accelerator,
                     const std::optional<sdk::ProcessUser>& user, int64_t timeout_ns) {
    const ProbeGuest guest = probe_guest(emulator);
    UniqueFd image(::memfd_create("boot sector", MFD_CLOEXEC));
    if (!image || ::fchmod(image.get(), 0666) != 0) return Error::from_errno("memfd_create");
    DROVER_CHECK(write_all(image.get(), guest.image));
    std::vector<std::string> command = bound_to_us(user);
    command.insert(command.end(), {emulator, "-nodefaults", "-no-user-config", "-accel", accelerator, "-m",
                                   "16M", "-display", "none"});
    command.insert(command.end(), guest.arguments.begin(), guest.arguments.end());
    if (accelerator == "kvm") command.insert(command.end(), {"-cpu", "host"});
    const int64_t begun = mono_now();
    DROVER_TRY(auto done, run_command(command, {.timeout_ns = timeout_ns, .inherited_fd = image.get()}));
    if (done.exit_code != guest.exit_code)
        return make_error(Code::FailedPrecondition, "a guest does not boot with {} on this machine: {}",
                          accelerator, trim(done.both()));
    return mono_now() - begun;
}

}  // namespace

Status check_accelerator(const std::string& emulator, const std::string& accelerator,
                         const std::optional<sdk::ProcessUser>& user) {
    // Where kvm is itself emulated this sector takes ten seconds, and a system does not come up.
    const auto emulated = boot(emulator, "tcg", user, kBootNs);
    if (emulated && accelerator == "tcg") return {};
    const int64_t limit = emulated ? std::min(kBootNs, kSecond + kSlower * *emulated) : kBootNs;
    auto took = boot(emulator, accelerator, user, limit);
    if (took) return {};
    if (took.error().code() != Code::DeadlineExceeded) return std::move(took).error();
    return make_error(Code::FailedPrecondition, "a guest does not boot with {} on this machine within {}{}",
                      accelerator, rounded(limit),
                      emulated ? "; with tcg it took " + rounded(*emulated) : "");
}

}  // namespace drover::drivers
