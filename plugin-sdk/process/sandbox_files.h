// SPDX-License-Identifier: Apache-2.0
// The files and mounts of one RuntimeDriver task. Their location follows from the task's ID:
//
//   <state>/.sandboxes/<name>/upper, work       the writable layer
//   <state>/.sandboxes/<name>/status            the init's status file, which must outlast a reboot
//   <state>/.sandboxes/<name>/memory            a tmpfs with private propagation, and in it:
//       root      an overlay of the image, with the task's mounts below it
//       init      the init and its files (shim/init_wire.h), also mounted in the root
//       devices   copies of the task's device nodes
//       runtime   Sandbox::dir
//
// Sources and targets of mounts are opened without following a link out of their tree, and mounted by
// descriptor. So no runtime ever resolves a path that a task can change.
#pragma once
#include <string>

#include "drover/runtime_driver.h"

namespace drover::sdk {

class SandboxFiles {
 public:
    SandboxFiles(const std::string& state_dir, const std::string& task_id);

    // Checks the plugin's user, the kernel and the state directory's file system.
    static Status check_support(const std::string& state_dir);

    Sandbox paths() const;
    std::string init_dir() const { return memory_dir() + "/init"; }
    std::string status_file() const { return dir_ + "/status"; }
    const std::string& dir() const { return dir_; }

    // Leaves a complete sandbox as it is, because an interrupted start may have launched its runtime.
    // `payload.user` must be set.
    Result<Sandbox> create(const TaskConfig& task, const Payload& payload,
                           const std::string& init_program) const;
    // Idempotent. The task's processes must have exited.
    Status remove() const;

 private:
    std::string memory_dir() const { return dir_ + "/memory"; }
    Status build(const TaskConfig& task, const Payload& payload, const Sandbox& sandbox,
                 const std::string& init_program) const;

    std::string name_, dir_;
};

}  // namespace drover::sdk
