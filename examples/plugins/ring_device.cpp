// SPDX-License-Identifier: Apache-2.0
// ring: a device plugin for an accelerator whose chips are linked in a ring, and have cores. A task gets
// connected chips, or single cores. The hardware is a directory, as in sysfs: each chip has a subdirectory
// chipN with the files `busy_percent` and `memory_used_mb`, and `fault` while it is broken.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>

#include "drover/config.h"
#include "drover/device.h"
#include "drover/serve.h"
#include "drover/units.h"

namespace {

namespace fs = std::filesystem;
namespace sdk = drover::sdk;
using drover::Code, drover::Result, drover::Status, drover::make_error;

constexpr int kChipsMax = 64, kCoresPerChip = 2;
constexpr int64_t kChipMemoryMb = 32768;

struct Config {  // the agent's `plugin` block
    std::string directory = "/sys/class/ring";
};

// [settings]
struct JobConfig {  // the `config` block in a job's `device` block
    int64_t clock_percent = 100;
};
sdk::Schema<JobConfig> job_schema() {
    return sdk::Schema<JobConfig>().optional("clock_percent", &JobConfig::clock_percent);
}
// [/settings]

std::string chip_id(int chip) {
    return "chip" + std::to_string(chip);
}

std::string core_id(int chip, int core) {
    return chip_id(chip) + "-core" + std::to_string(core);
}

std::optional<int64_t> read_number(const fs::path& file) {
    int64_t number = 0;
    return std::ifstream(file) >> number ? std::optional(number) : std::nullopt;
}

class RingPlugin final : public sdk::DevicePlugin {
 public:
    std::string name() const override { return "ring"; }
    std::string version() const override { return "0.1.0"; }
    std::optional<sdk::HclSpec> config_schema() const override { return schema_.spec(); }
    int64_t fingerprint_period_ns() const override { return 1'000'000'000; }

    // The SDK makes no other call before this one has returned.
    Status set_config(std::string_view msgpack) override {
        DROVER_TRY(const Config config, schema_.decode(msgpack));
        directory_ = config.directory;
        return {};
    }

    // [fingerprint]
    Result<std::vector<sdk::DeviceGroup>> fingerprint() override {
        if (!fs::exists(directory_))
            return make_error(Code::NotFound, "the kernel driver is not loaded: there is no {}",
                              directory_.string());
        sdk::DeviceGroup chips = group("r1", kChipMemoryMb),
                         cores = group("r1-core", kChipMemoryMb / kCoresPerChip);
        chips.valid_sets.connected = true;
        const std::vector<int> present = present_chips();
        for (const int chip : present) {
            sdk::Device device{.id = chip_id(chip)};
            std::getline(std::ifstream(directory_ / device.id / "fault"), device.health_description);
            device.healthy = device.health_description.empty();
            for (int core = 0; core < kCoresPerChip; ++core)
                cores.devices.push_back({.id = core_id(chip, core), .parent = device.id});
            const int ring_size = present.back() + 1;
            for (const int peer : {(chip + 1) % ring_size, (chip + ring_size - 1) % ring_size})
                if (peer != chip && std::ranges::count(present, peer) > 0) device.links[chip_id(peer)] = 1;
            chips.devices.push_back(device);
        }
        return std::vector{chips, cores};
    }

    static sdk::DeviceGroup group(const char* model, int64_t memory_mb) {
        return {.vendor = "example",
                .type = "npu",
                .name = model,
                .attributes = {{"memory", sdk::with_unit(memory_mb, sdk::unit::kMiB)}},
                .device_class = sdk::DeviceClass::Accelerator,
                .config_schema = job_schema().spec()};
    }
    // [/fingerprint]

    // [reserve]
    Result<sdk::DeviceReservation> reserve_claim(const sdk::DeviceClaim& claim) override {
        sdk::DeviceReservation out;
        std::string& visible = out.env["RING_VISIBLE_DEVICES"];
        for (const std::string& id : claim.device_ids) {
            if (!exists(id)) return make_error(Code::NotFound, "there is no device {:?}", id);
            DROVER_TRY(const JobConfig config, job_schema().decode(claim.assignments.at(id).config));
            out.env["RING_CLOCK_PERCENT"] = std::to_string(config.clock_percent);
            visible += (visible.empty() ? "" : ",") + id;
        }
        return out;
    }
    // [/reserve]

    // [stats]
    Result<std::vector<sdk::DeviceGroupStats>> stats() override {
        sdk::DeviceGroupStats chips{.vendor = "example", .type = "npu", .name = "r1"};
        for (const int chip : present_chips()) {
            sdk::DeviceStats& stats = chips.instances[chip_id(chip)];
            stats.utilization_percent = read_number(directory_ / chip_id(chip) / "busy_percent");
            stats.memory_used_mb = read_number(directory_ / chip_id(chip) / "memory_used_mb");
            stats.memory_total_mb = kChipMemoryMb;
        }
        return std::vector{chips};
    }
    // [/stats]

 private:
    std::vector<int> present_chips() const {
        std::vector<int> chips;
        for (int chip = 0; chip < kChipsMax; ++chip)
            if (fs::exists(directory_ / chip_id(chip))) chips.push_back(chip);
        return chips;
    }

    bool exists(const std::string& id) const {
        for (const int chip : present_chips())
            for (int core = 0; core < kCoresPerChip; ++core)
                if (id == chip_id(chip) || id == core_id(chip, core)) return true;
        return false;
    }

    const sdk::Schema<Config> schema_ = sdk::Schema<Config>().optional("directory", &Config::directory);
    fs::path directory_;
};

}  // namespace

int main(int argc, char** argv) {
    return sdk::serve<RingPlugin>(argc, argv);
}
