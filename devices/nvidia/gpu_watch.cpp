// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/gpu_watch.h"

#include <thread>

namespace drover::devices {
namespace {

// Gives the same group name to GPUs that NVLink connects, directly or through switches (union-find).
void name_link_groups(std::vector<GpuScan::Entry>& gpus) {
    std::map<std::string, std::string> joined;
    const auto root = [&joined](std::string address) {
        while (joined.contains(address)) address = joined.at(address);
        return address;
    };
    for (const auto& entry : gpus)
        for (const auto& end : entry.gpu.nvlinks) {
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

}  // namespace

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
        DROVER_TRY(nvml_, Nvml::open());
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
    for (unsigned i = 0; i < *count; ++i) {
        auto found = nvml_->at(i);
        if (!found) found = nvml_->at(i);  // Retry once, because marking a GPU unhealthy stops its tasks.
        if (found) known_[i] = std::move(*found);
        for (const Gpu& gpu : known_[i]) {
            if (const auto [first, fresh] = positions.emplace(gpu.uuid, out.gpus.size()); !fresh)
                out.gpus[first->second].problem = "the driver gives this UUID to more than one GPU";
            else
                out.gpus.push_back({gpu, found ? "" : found.error().message(), ""});
        }
    }
    for (const auto& fault : nvml_->faults())
        for (const auto& [gpu, problem, link_group] : out.gpus)
            if (gpu.pci_bus_id == fault.pci_bus_id &&
                (!gpu.mig || !fault.gpu_instance || gpu.mig->gpu == fault.gpu_instance))
                faulted_.emplace(gpu.uuid, fault.what);
    for (auto& [gpu, problem, link_group] : out.gpus) {
        if (const auto fault = faulted_.find(gpu.uuid); fault != faulted_.end())
            problem = fault->second;
        else if (problem.empty() && gpu.uncorrected_errors > 0)
            problem = "its memory has ECC errors that could not be corrected; reset it";
    }
    name_link_groups(out.gpus);
    return out;
}

}  // namespace drover::devices
