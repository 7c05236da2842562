// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/gpu_watch.h"

#include <thread>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "devices/nvidia/gpu_nodes.h"
#include "devices/sysfs.h"

namespace drover::devices {
namespace {

constexpr std::string_view kWatchLog = "nvidia-gpu";

// Gives the same group name to GPUs that NVLink connects, directly or through switches (union-find).
void name_link_groups(std::vector<GpuScan::Entry>& gpus) {
    std::map<std::string, std::string> joined;
    const auto root = [&joined](std::string address) {
        while (joined.contains(address)) address = joined.at(address);
        return address;
    };
    for (const auto& entry : gpus)
        for (const auto& [end, count] : entry.gpu.nvlinks) {
            const auto a = root(entry.gpu.pci_bus_id), b = root(end);
            if (a != b) joined[std::max(a, b)] = std::min(a, b);
        }
    std::map<std::string, std::string> names;
    for (auto& entry : gpus)
        if (!entry.gpu.nvlinks.empty())
            entry.link_group =
                names.try_emplace(root(entry.gpu.pci_bus_id), fmt::format("nvlink{}", names.size()))
                    .first->second;
}

void find_direct_links(std::vector<GpuScan::Entry>& gpus) {
    for (auto& entry : gpus)
        for (const auto& peer : gpus)
            if (const auto link = entry.gpu.nvlinks.find(peer.gpu.pci_bus_id);
                link != entry.gpu.nvlinks.end() && !peer.gpu.mig && &peer != &entry)
                entry.links[peer.gpu.uuid] = link->second;
}

// Describes a GPU that does not respond, and so has no UUID or model name.
GpuScan::Entry unidentified_gpu(std::string id, std::string reason, std::string address = "") {
    Gpu gpu;
    gpu.uuid = std::move(id);
    gpu.name = kUnknownGpuModel;
    gpu.pci_bus_id = std::move(address);
    return {gpu, {Severity::Fatal, std::move(reason)}};
}

// Adds the GPUs that the kernel has bound to NVIDIA's driver, but that NVML does not count.
void add_unlisted_gpus(const std::string& root, std::vector<GpuScan::Entry>& gpus) {
    const auto dir = root + "/sys/bus/pci/drivers/nvidia/";
    for (const auto& address : sysfs::names(dir)) {
        const auto is_here = [&](const auto& entry) { return entry.gpu.pci_bus_id == address; };
        if (sysfs::text(dir + address + "/class").starts_with("0x03") && std::ranges::none_of(gpus, is_here))
            gpus.push_back(unidentified_gpu(
                "pci-" + address, "it is on the PCI bus, but the driver does not list it; see `dmesg`",
                address));
    }
}

}  // namespace

Status GpuWatch::configure(XidPolicy policy) {
    DROVER_CHECK(policy.validate());
    const char* state_dir = std::getenv("DROVER_TASK_STATE_DIR");  // not set by Nomad
    const auto dir = state_dir && *state_dir ? join_path(state_dir, ".nvidia-faults")
                                             : root_ + "/run/drover-nvidia-faults";
    DROVER_TRY(const auto boot_id, read_file(root_ + "/proc/sys/kernel/random/boot_id", 1024));
    const std::lock_guard lock(faults_mutex_);
    policy_ = std::move(policy);
    return faults_.open(dir, std::string(trim(boot_id))).context("load recorded GPU faults");
}

Status GpuWatch::clear_fault(const std::string& uuid) {
    const std::lock_guard lock(faults_mutex_);
    DROVER_CHECK(faults_.clear(uuid));
    if (on_change_) on_change_();
    return {};
}

Result<GpuScan> GpuWatch::scan(std::chrono::milliseconds timeout) {
    std::unique_lock lock(mutex_);
    if (!pending_.valid() || pending_.wait_for(std::chrono::seconds(0)) == std::future_status::ready) {
        std::promise<Result<GpuScan>> promise;
        pending_ = promise.get_future().share();
        std::thread([self = shared_from_this(), promise = std::move(promise)]() mutable {
            auto found = self->query_driver();
            // Drop this thread's reference before publishing the result, after which the owner may unload
            // NVML.
            self.reset();
            promise.set_value(std::move(found));
        }).detach();
    }
    const auto pending = pending_;
    lock.unlock();
    if (pending.wait_for(timeout) != std::future_status::ready)
        return make_error(Code::Internal, "the NVIDIA driver has not answered within {} ms", timeout.count());
    return pending.get();
}

Result<GpuScan> GpuWatch::query_driver() {
    if (!nvml_) {
        DROVER_TRY(nvml_, Nvml::open(on_change_));
    }
    GpuScan out{.nvml = nvml_, .driver_version = {}, .gpus = {}};
    const auto count = nvml_->count();
    if (!count) {
        // Unload NVML, so that the next scan reloads it: an upgraded NVIDIA driver needs its matching
        // library.
        nvml_.reset();
        return count.error();
    }
    DROVER_TRY(out.driver_version, nvml_->driver_version());
    std::map<std::string, size_t> positions;
    auto earlier = std::exchange(failing_since_, {});
    for (unsigned i = 0; i < *count; ++i) {
        auto found = nvml_->at(i);
        if (!found) found = nvml_->at(i);  // Retry once, because marking a GPU unhealthy stops its tasks.
        if (!found) {
            const auto& error = found.error().message();
            auto& entry = out.gpus.emplace_back(unidentified_gpu(fmt::format("index-{}", i), error));
            failing_since_[i] = earlier.try_emplace(i, mono_now()).first->second;
            if (!error.ends_with("GPU is lost") && mono_now() - failing_since_[i] < kMinute)
                entry.current.severity = Severity::Withhold;  // the error may pass
            continue;
        }
        for (const Gpu& gpu : *found) {
            if (const auto [first, fresh] = positions.emplace(gpu.uuid, out.gpus.size()); !fresh)
                out.gpus[first->second].current = {Severity::Fatal,
                                                   "the driver reports this UUID for more than one GPU"};
            else
                out.gpus.push_back({gpu, current_health(gpu)});
        }
    }
    if (failing_since_.empty()) add_unlisted_gpus(root_, out.gpus);  // a failing GPU's address is unknown
    check_uvm(out);
    name_link_groups(out.gpus);
    find_direct_links(out.gpus);
    apply_faults(nvml_->faults(), out);
    log_changes(out);
    return out;
}

void GpuWatch::apply_faults(const std::vector<GpuFault>& events, GpuScan& scan) {
    const auto check = [](const Status& status) {
        if (!status)
            log::warn(kWatchLog, "cannot update the recorded GPU faults",
                      {{"error", status.error().message()}});
    };
    const std::lock_guard lock(faults_mutex_);
    for (auto& entry : scan.gpus) {
        const Gpu& gpu = entry.gpu;
        if (gpu.recovery == Gpu::Recovery::None &&
            faults_.xids(gpu.uuid).contains(FaultStore::kResetRequested))
            check(faults_.clear(gpu.uuid));
        for (const auto& event : events) {
            if (gpu.pci_bus_id != event.pci_bus_id ||
                (gpu.mig && event.gpu_instance && gpu.mig->gpu != event.gpu_instance))
                continue;
            log::warn(kWatchLog, "GPU reported an error", {{"gpu", gpu.uuid}, {"xid", event.xid}});
            if (event.xid > 0 && policy_.severity(event.xid, gpu) != Severity::None)
                faults_.add(gpu.uuid, event.xid);
        }
        if (awaits_reset(gpu)) faults_.add(gpu.uuid, FaultStore::kResetRequested);
        for (const int64_t xid : faults_.xids(gpu.uuid))
            if (xid != FaultStore::kResetRequested)
                entry.recorded.escalate(
                    {policy_.severity(xid, gpu),
                     fmt::format(
                         "the driver has reported Xid {}; reset the GPU, then run `drover node device clear`",
                         xid)});
    }
    check(faults_.flush());
}

void GpuWatch::check_uvm(GpuScan& scan) {
    if (scan.gpus.empty()) return;
    auto ready = create_uvm_nodes(root_);
    if (!ready && mono_now() >= next_modprobe_ns_) {
        next_modprobe_ns_ = mono_now() + kMinute;
        load_uvm_module(root_);
        ready = create_uvm_nodes(root_);
    }
    if (ready) return;
    const auto reason =
        path_exists(root_ + "/dev/nvgpu")
            ? std::string("Tegra GPUs (Jetson) are not supported; set enabled = false in plugin \"nvidia\"")
            : fmt::format("CUDA needs /dev/nvidia-uvm ({}); run `nvidia-modprobe -u -c=0`",
                          ready.error().message());
    for (auto& entry : scan.gpus) entry.current.escalate({Severity::Withhold, reason});
}

void GpuWatch::log_changes(const GpuScan& scan) {
    for (const auto& entry : scan.gpus) {
        const auto health = entry.health();
        if (std::exchange(logged_[entry.gpu.uuid], health.reason) == health.reason) continue;
        if (on_change_) on_change_();  // this scan may be for a reservation
        if (health.healthy())
            log::info(kWatchLog, "GPU is healthy again", {{"gpu", entry.gpu.uuid}});
        else
            log::warn(kWatchLog, "GPU is unhealthy", {{"gpu", entry.gpu.uuid}, {"reason", health.reason}});
    }
}

}  // namespace drover::devices
