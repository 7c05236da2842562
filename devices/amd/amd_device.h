// SPDX-License-Identifier: Apache-2.0
// The device plugin for AMD GPUs, which it discovers through the kernel's compute driver (/sys/class/kfd).
#pragma once
#include <mutex>

#include "devices/amd/amd_smi.h"
#include "drover/config.h"
#include "drover/device.h"

namespace drover::devices {

struct AmdConfig {
    std::vector<std::string> ignored_gpu_ids;
    bool share_memory = true;
};

class AmdDevice final : public sdk::DevicePlugin {
 public:
    // `root` is prepended to paths in /sys and /dev, so that tests can supply fake ones.
    explicit AmdDevice(std::string root = "") : root_(std::move(root)) {}

    std::string name() const override { return "amd-gpu"; }
    std::string version() const override { return "1.0.0"; }
    std::optional<sdk::HclSpec> config_schema() const override;
    Status set_config(std::string_view msgpack) override;
    Result<std::vector<sdk::DeviceGroup>> fingerprint() override;
    int64_t fingerprint_period_ns() const override { return 5'000'000'000; }
    Result<sdk::DeviceReservation> reserve(const std::vector<std::string>& device_ids) override;
    Result<std::vector<sdk::DeviceGroupStats>> stats() override;

 private:
    struct Card {
        sdk::Device device;
        std::string name, render_node, dir, architecture;
        int64_t memory_mb = 0;
        std::string group;
        // Of the topology node, which may be one of several partitions of a physical card.
        uint64_t pci_location = 0, render_minor = 0, compute_units = 0;
        int64_t bank_mb = 0;
        bool is_partition = false;
    };
    std::optional<Card> read_card(const std::string& node) const;
    static void make_partitions(std::vector<Card>& nodes);
    Status scan();  // requires mutex_

    const std::string root_;
    std::mutex mutex_;
    AmdConfig config_;
    std::optional<AmdSmi> smi_;
    std::map<std::string, Card> cards_;  // of the last scan, by ID
};

}  // namespace drover::devices
