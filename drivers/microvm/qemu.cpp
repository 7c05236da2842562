// SPDX-License-Identifier: Apache-2.0
// The QEMU backend. QEMU has no jailer, so this file does that work: QEMU sees only /usr and the VM's files,
// runs without privileges, and applies its seccomp filter. The channel is a virtio-serial port.
#include <fcntl.h>
#include <grp.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include <thread>

#include "drivers/microvm/backend.h"
#include "drivers/microvm/system.h"
#include "drivers/microvm/tap.h"

namespace drover::microvm {
namespace {

Status find_qemu(Machine& machine) {
    DROVER_TRY(const std::string program, find_tool("qemu-system-x86_64", "qemu-system-x86"));
    DROVER_TRY(machine.program, resolve_path(program));
    if (machine.program.starts_with("/usr/")) return {};
    return make_error(Code::FailedPrecondition,
                      "{} must be below /usr, because its jail contains no other host directory",
                      machine.program);
}

// An emulated guest reads the host's time stamp counter, but cannot calibrate it on a busy host.
std::string clock_parameters() {
#ifdef __x86_64__
    struct Sample {
        int64_t ns, ticks, uncertainty_ns;
    };
    const auto sample = [] {
        Sample best{0, 0, INT64_MAX};
        for (int i = 0; i < 8; ++i) {
            const int64_t before = monotonic_ns(), ticks = static_cast<int64_t>(__builtin_ia32_rdtsc());
            if (const int64_t took = monotonic_ns() - before; took < best.uncertainty_ns)
                best = {before, ticks, took};
        }
        return best;
    };
    const Sample first = sample();
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    const Sample second = sample();
    return fmt::format(" tsc=reliable tsc_early_khz={}",
                       (second.ticks - first.ticks) * 1'000'000 / (second.ns - first.ns));
#else
    return "";
#endif
}

std::vector<std::string> qemu_command(const Jail& jail, int tap_fd) {
    const Machine& machine = jail.machine;
    std::vector<std::string> argv = {machine.program, "-nodefaults", "-no-user-config", "-no-reboot"};
    const auto add = [&](const char* flag, std::string value) {
        argv.insert(argv.end(), {flag, std::move(value)});
    };
    add("-machine", "microvm,acpi=on,rtc=on,pcie=off,usb=off,mem-merge=off,dump-guest-core=off");
    add("-sandbox", "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny");
    add("-accel", machine.emulated ? "tcg,tb-size=64" : "kvm");
    // A guest gets no nested virtualization, which would expose more of the host's KVM.
    add("-cpu", machine.emulated ? "max,svm=off,la57=off" : "host,vmx=off,svm=off");
    add("-smp", std::to_string(machine.vcpus));
    add("-m", fmt::format("{}M", machine.memory_mb));
    add("-display", "none");
    add("-serial", "stdio");
    add("-kernel", "/kernel");
    add("-initrd", "/initrd");
    add("-append",
        fmt::format("{} reboot=t{}", kKernelParameters, machine.emulated ? clock_parameters() : ""));
    add("-global", "virtio-mmio.force-legacy=false");
    add("-chardev", "socket,id=channel,path=/channel");
    add("-device", "virtio-serial-device,max_ports=2");
    add("-device", "virtserialport,chardev=channel,name=drover");
    if (!machine.root_disk.empty()) {
        add("-drive", "id=root,if=none,format=raw,file=/root.img,file.locking=off,readonly=on");
        add("-device", "virtio-blk-device,drive=root");
        // By default, a full host disk would pause the guest for good.
        add("-drive",
            "id=scratch,if=none,format=raw,file=/scratch.img,cache=unsafe,discard=unmap,werror=report");
        add("-device", "virtio-blk-device,drive=scratch");
    }
    if (tap_fd >= 0) {
        add("-netdev", fmt::format("tap,id=net,fd={}", tap_fd));
        add("-device", "virtio-net-device,netdev=net,mac=" + jail.mac);
    }
    return argv;
}

Status copy_device(const std::string& path, const Jail& jail) {
    struct stat info {};
    const std::string copy = jail.dir + path;
    if (::stat(path.c_str(), &info) != 0 || ::mknod(copy.c_str(), S_IFCHR | 0600, info.st_rdev) != 0 ||
        ::chown(copy.c_str(), jail.uid, jail.uid) != 0)
        return Error::from_errno("create " + path + " in the jail");
    return {};
}

Status confine_qemu(const Jail& jail) {
    DROVER_CHECK(jail.populate(jail.dir, "channel"));
    for (const std::string dir : {"/usr", "/lib", "/lib64"})
        if (file_exists(dir)) DROVER_CHECK(bind_into_jail(dir, jail.dir + dir, true));
    ::mkdir((jail.dir + "/dev").c_str(), 0755);
    for (const char* device : {"/dev/null", "/dev/urandom"}) DROVER_CHECK(copy_device(device, jail));
    if (!jail.machine.emulated) DROVER_CHECK(copy_device("/dev/kvm", jail));
    if (::chdir(jail.dir.c_str()) != 0 || ::syscall(SYS_pivot_root, ".", ".") != 0 ||
        ::umount2(".", MNT_DETACH) != 0 || ::chdir("/") != 0)
        return Error::from_errno("change the root to " + jail.dir);
    if (::setgroups(0, nullptr) != 0 || ::setgid(jail.uid) != 0 || ::setuid(jail.uid) != 0 ||
        ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
        return Error::from_errno(fmt::format("change to the user {}", jail.uid));
    return {};
}

Error exec_qemu(const Jail& jail) {
    UniqueFd tap;
    if (!jail.tap.empty()) {
        DROVER_TRY(tap, open_tap(jail.tap));
        ::fcntl(tap.get(), F_SETFD, 0);
    }
    DROVER_CHECK(confine_qemu(jail));
    return exec_program(qemu_command(jail, tap.get()));
}

}  // namespace

const Backend& qemu_backend() {
    static constexpr Backend kBackend{.find_programs = find_qemu,
                                      .exec = exec_qemu,
                                      .channel_module = "virtio_console",
                                      .needs_elf_kernel = false};
    return kBackend;
}

}  // namespace drover::microvm
