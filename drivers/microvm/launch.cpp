// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/launch.h"

namespace drover::microvm {

const sdk::Schema<Launch>& launch_schema() {
    static const auto machine = sdk::Schema<Machine>()
                                    .required("backend", &Machine::backend)
                                    .required("program", &Machine::program)
                                    .optional("jailer", &Machine::jailer)
                                    .optional("emulated", &Machine::emulated)
                                    .required("vcpus", &Machine::vcpus)
                                    .required("memory_mb", &Machine::memory_mb)
                                    .required("boot_timeout_ns", &Machine::boot_timeout_ns)
                                    .required("kernel", &Machine::kernel)
                                    .required("initrd", &Machine::initrd)
                                    .optional("root_disk", &Machine::root_disk)
                                    .optional("scratch_disk", &Machine::scratch_disk);
    static const auto mount = sdk::Schema<BindMount>()
                                  .required("source", &BindMount::source)
                                  .required("target", &BindMount::target)
                                  .optional("read_only", &BindMount::read_only);
    static const auto workload = sdk::Schema<Workload>()
                                     .required("command", &Workload::command)
                                     .optional("env", &Workload::env)
                                     .optional("user", &Workload::user)
                                     .optional("work_dir", &Workload::work_dir)
                                     .optional("hostname", &Workload::hostname)
                                     .optional("files", &Workload::files)
                                     .optional("accounts", &Workload::accounts)
                                     .optional("disk_bytes", &Workload::disk_bytes)
                                     .blocks("mounts", &Workload::mounts, mount)
                                     .required("alloc_dir", &Workload::alloc_dir)
                                     .required("task_name", &Workload::task_name);
    static const auto schema = sdk::Schema<Launch>()
                                   .required("dir", &Launch::dir)
                                   .block("machine", &Launch::machine, machine, true)
                                   .block("workload", &Launch::workload, workload)
                                   .optional("tap", &Launch::tap)
                                   .optional("tc", &Launch::tc);
    return schema;
}

const sdk::Schema<sdk::ExitResult>& result_schema() {
    static const auto schema = sdk::Schema<sdk::ExitResult>()
                                   .required("exit_code", &sdk::ExitResult::exit_code)
                                   .optional("signal", &sdk::ExitResult::signal)
                                   .optional("oom_killed", &sdk::ExitResult::oom_killed)
                                   .optional("error", &sdk::ExitResult::error);
    return schema;
}

}  // namespace drover::microvm
