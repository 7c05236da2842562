// SPDX-License-Identifier: Apache-2.0
// Creates and removes a VM's directory, with its image hold, its disks and the relay's instructions.
#include <sys/statvfs.h>

#include "drivers/microvm/disks.h"
#include "drivers/microvm/driver.h"
#include "drivers/microvm/relay.h"
#include "drivers/microvm/system.h"
#include "drivers/microvm/tap.h"
#include "drover/signals.h"

namespace drover::microvm {
namespace {

constexpr char kRecordFile[] = "/record", kImageDir[] = "/image";
constexpr uint64_t kHostThreadsMax = 1024;

// At isolation level restricted, the disk is in the allocation's own file system. It takes at most half of
// the free space there, so that the guest sees a full disk before the logs do.
int64_t scratch_bytes(const sdk::TaskConfig& task, const VmConfig& config) {
    struct statvfs space {};
    if (task.scratch_dir.empty() || ::statvfs(task.scratch_dir.c_str(), &space) != 0)
        return config.disk_size_mb * kMiB;
    const auto half = static_cast<int64_t>(space.f_bavail * space.f_frsize / 2);
    return std::clamp(half, 4 * kMiB, config.disk_size_mb * kMiB);
}

}  // namespace

const sdk::Schema<MicrovmDriver::Record>& MicrovmDriver::Record::schema() {
    static const auto schema = sdk::Schema<Record>()
                                   .optional("scratch_disk", &Record::scratch_disk)
                                   .optional("network_namespace", &Record::network_namespace)
                                   .optional("image_id", &Record::image_id)
                                   .optional("stop_signal", &Record::stop_signal)
                                   .optional("prepared", &Record::prepared);
    return schema;
}

MicrovmDriver::Record MicrovmDriver::read_record(const std::string& task_id) const {
    return Record::schema().decode(load_file(vm_dir(task_id) + kRecordFile).value_or("")).value_or(Record());
}

Result<std::string> MicrovmDriver::launch_file(const sdk::TaskConfig& task) const {
    DROVER_TRY(const std::string in_memory, memory_file(task, "launch"));
    return in_memory.empty() ? vm_dir(task.id) + "/launch" : in_memory;
}

Result<sdk::ProcessSpec> MicrovmDriver::prepare(const sdk::TaskConfig& task) {
    DROVER_TRY(const Settings current, settings());
    DROVER_TRY(const VmConfig config, decode_task_config(task));
    DROVER_TRY(Machine machine, check_host(current));
    set_size(task.resources, current.core_mhz, machine);
    // If the plugin dies during a start, the agent repeats it. The VM may be running by now.
    if (!read_record(task.id).prepared) {
        DROVER_CHECK(cleanup(task.id));
        DROVER_CHECK(prepare_files(task, config, machine));
    }

    sdk::ProcessSpec spec = process_spec(task);
    DROVER_TRY(spec.command, link_relay(vm_dir(task.id)));
    DROVER_TRY(const std::string launch, launch_file(task));
    spec.args = {kRelayCommand, launch};
    // The task's environment and user are for the guest, and must not affect the relay.
    spec.env.clear();
    spec.user.emplace();
    spec.work_dir = "/";
    spec.limits.memory_limit_bytes = (machine.memory_mb + overhead_mb(machine)) * kMiB;
    spec.limits.pids_max = kHostThreadsMax;
    return spec;
}

Status MicrovmDriver::prepare_files(const sdk::TaskConfig& task, const VmConfig& config, Machine machine) {
    DROVER_TRY(const Settings current, settings());
    std::string kernel = current.plugin.kernel;
    if (!config.kernel.empty()) {
        DROVER_TRY(kernel, find_allowed_file("kernel", config.kernel, current.plugin));
    }
    DROVER_CHECK(boot_files_.prepare(own_dir() + "/kernels", kernel, machine));

    Launch launch{.dir = vm_dir(task.id)};
    Record record;
    record.scratch_disk = machine.scratch_disk = fmt::format(
        "{}/disk-{}", task.scratch_dir.empty() ? launch.dir : task.scratch_dir, short_hash(task.id));
    record.network_namespace = process_spec(task).network_namespace;
    if (!record.network_namespace.empty()) {
        launch.tap = tap_name(task.id);
        DROVER_TRY(launch.tc, find_tool("tc", "iproute2"));
    }
    DROVER_CHECK(create_dir(launch.dir));
    DROVER_CHECK(save_file(launch.dir + kRecordFile, Record::schema().encode(record)));

    sdk::ContainerImage image;
    if (config.image.empty()) {
        DROVER_TRY(machine.root_disk, find_allowed_file("rootfs", config.rootfs, current.plugin));
    } else {
        DROVER_TRY(const auto request, sdk::decode_image_request(task.msgpack_driver_config));
        DROVER_TRY(image, current.images->acquire(task, request, launch.dir));
        if (!image.stop_signal.empty())
            DROVER_CHECK(sdk::parse_signal(image.stop_signal).context("the image's stop signal"));
        const auto report = [&] {
            context().emit_event(
                {task.id, task.alloc_id, task.name, 0, "Converting the image to a disk", {}});
        };
        DROVER_TRY(machine.root_disk, image_disk(*current.images, image, launch.dir + kImageDir, report));
    }
    DROVER_TRY(launch.workload, make_workload(task, config, image));
    DROVER_CHECK(create_scratch_disk(machine.scratch_disk, scratch_bytes(task, config)));
    launch.machine = std::move(machine);
    DROVER_TRY(const std::string path, launch_file(task));
    DROVER_CHECK(save_file(path, launch_schema().encode(launch)));

    record.image_id = image.id;
    record.stop_signal = image.stop_signal;
    record.prepared = true;
    return save_file(launch.dir + kRecordFile, Record::schema().encode(record));
}

Status MicrovmDriver::cleanup(const std::string& task_id) {
    const std::string dir = vm_dir(task_id);
    if (!file_exists(dir)) return {};
    const Record record = read_record(task_id);
    if (!record.network_namespace.empty()) {
        DROVER_TRY(const std::string tc, find_tool("tc", "iproute2"));
        DROVER_CHECK(detach_tap(tap_name(task_id), tc, record.network_namespace));
    }
    DROVER_CHECK(sdk::unmount_image(dir + kImageDir));
    if (!record.scratch_disk.empty()) DROVER_CHECK(delete_tree(record.scratch_disk));
    // Without a store, deleting the directory ends the hold.
    if (const auto current = settings()) current->images->release(task_id);
    return delete_tree(dir);
}

}  // namespace drover::microvm
