// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/gpu_watch.h"

#include <thread>

namespace drover::devices {
namespace {

// GPUs that reach each other, directly or through switches, get the lowest of their addresses as their group.
void name_link_groups(std::vector<GpuLook::Seen>& gpus) {
    std::map<std::string, std::string> joined;
    const auto root = [&joined](std::string address) {
        while (joined.contains(address)) address = joined.at(address);
        return address;
    };
    for (const auto& seen : gpus)
        for (const auto& end : seen.gpu.nvlinks) {
            const auto a = root(seen.gpu.pci_bus_id), b = root(end);
            if (a != b) joined[std::max(a, b)] = std::min(a, b);
        }
    std::map<std::string, std::string> names;
    for (auto& seen : gpus)
        if (!seen.gpu.nvlinks.empty())
            seen.link_group =
                names.try_emplace(root(seen.gpu.pci_bus_id), fmt::format("nvlink{}", names.size()))
                    .first->second;
}

}  // namespace

Result<GpuLook> GpuWatch::look(std::chrono::milliseconds patience) {
    std::unique_lock lock(mutex_);
    if (!asking_.valid() || asking_.wait_for(std::chrono::seconds(0)) == std::future_status::ready) {
        std::promise<Result<GpuLook>> answer;
        asking_ = answer.get_future().share();
        std::thread([self = shared_from_this(), answer = std::move(answer)]() mutable {
            auto found = self->ask_driver();
            self.reset();  // before the answer, after which its owner may unload the library
            answer.set_value(std::move(found));
        }).detach();
    }
    const auto asking = asking_;
    lock.unlock();
    if (asking.wait_for(patience) != std::future_status::ready)
        return make_error(Code::Internal, "the NVIDIA driver has not answered within {} ms",
                          patience.count());
    return asking.get();
}

Result<GpuLook> GpuWatch::ask_driver() {
    if (!nvml_) {
        DROVER_TRY(nvml_, Nvml::open());
    }
    GpuLook out{.nvml = nvml_, .driver_version = {}, .gpus = {}};
    const auto count = nvml_->count();
    if (!count) {
        nvml_.reset();  // a driver that was replaced needs its own library: the next look loads it
        return count.error();
    }
    DROVER_TRY(out.driver_version, nvml_->driver_version());
    std::map<std::string, size_t> places;
    for (unsigned i = 0; i < *count; ++i) {
        auto found = nvml_->at(i);
        if (!found)
            found = nvml_->at(i);  // an unhealthy GPU ends its tasks: not for one call that went wrong
        if (found) known_[i] = std::move(*found);
        for (const Gpu& gpu : known_[i]) {
            if (const auto [first, fresh] = places.emplace(gpu.uuid, out.gpus.size()); !fresh)
                out.gpus[first->second].trouble = "the driver gives this UUID to more than one GPU";
            else
                out.gpus.push_back({gpu, found ? "" : found.error().message(), ""});
        }
    }
    for (const auto& fault : nvml_->faults())
        for (const auto& [gpu, trouble, link_group] : out.gpus)
            if (gpu.pci_bus_id == fault.pci_bus_id &&
                (!gpu.mig || !fault.gpu_instance || gpu.mig->gpu == fault.gpu_instance))
                faulted_.emplace(gpu.uuid, fault.what);
    for (auto& [gpu, trouble, link_group] : out.gpus) {
        if (const auto fault = faulted_.find(gpu.uuid); fault != faulted_.end())
            trouble = fault->second;
        else if (trouble.empty() && gpu.uncorrected_errors > 0)
            trouble = "its memory has ECC errors that could not be corrected; reset it";
    }
    name_link_groups(out.gpus);
    return out;
}

}  // namespace drover::devices
