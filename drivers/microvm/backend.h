// SPDX-License-Identifier: Apache-2.0
// What differs between the hypervisors, and the jail in which either runs.
#pragma once
#include "drivers/microvm/launch.h"
#include "drover/directory.h"

namespace drover::microvm {

// Parameters for every guest kernel. A panic or oops reboots the guest, which ends the hypervisor.
inline constexpr char kKernelParameters[] =
    "console=ttyS0 quiet panic=-1 oops=panic pci=off no_timer_check cryptomgr.notests";

// The hypervisor's view of a VM.
struct Jail {
    const Machine& machine;
    std::string dir;       // an empty tmpfs that only this process sees
    uint32_t uid = 0;      // also the GID; no other process has it
    std::string tap, mac;  // empty: no network interface
    int listener = -1;     // an unbound socket, on which the relay accepts the guest's channel

    // Creates `root`, with the files kernel, initrd, root.img and scratch.img, and binds the listener to
    // `socket_name` in it.
    Status populate(const std::string& root, const std::string& socket_name) const;
};

struct Backend {
    // Sets the machine's `program` and `jailer`.
    Status (*find_programs)(Machine& machine);
    // Replaces this process with the hypervisor, and returns only on errors. The process is root, is the
    // first in new PID, mount, IPC and UTS namespaces, and is in the VM's network namespace. The hypervisor
    // must drop its privileges, write the guest's console to stdout, and exit when the guest reboots.
    Error (*exec)(const Jail& jail);
    const char* channel_module;  // the guest's driver for the channel
    bool needs_elf_kernel;
};
const Backend& firecracker_backend();
const Backend& qemu_backend();
const Backend& backend_named(std::string_view name);

// For backends.
Status bind_into_jail(const std::string& source, const std::string& target, bool read_only);
Error exec_program(const std::vector<std::string>& argv);

// A running hypervisor, which is killed with this object. Only for the relay, which has a single thread.
class Hypervisor {
 public:
    Hypervisor() = default;
    Hypervisor(const Hypervisor&) = delete;
    Hypervisor& operator=(const Hypervisor&) = delete;
    ~Hypervisor() { stop(); }

    // Returns the ID under which this process's hypervisor runs.
    static uint32_t user_id();

    Status start(const Launch& launch, const std::string& mac);
    // Returns the wait status.
    int stop();

    UniqueFd listener;  // non-blocking
    UniqueFd console;   // non-blocking; also has the hypervisor's own messages, and ends when it exits

 private:
    pid_t pid_ = -1;
};

}  // namespace drover::microvm
