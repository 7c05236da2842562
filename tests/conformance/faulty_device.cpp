// SPDX-License-Identifier: Apache-2.0
// A device plugin that makes one selectable mistake, for testing `drover plugin check`. Its device is a
// directory: the file `owner` names the allocation that it is prepared for, and `down` makes it fail.
#include <unistd.h>

#include <atomic>

#include "base/clock.h"
#include "base/files.h"
#include "drover/config.h"
#include "drover/serve.h"

namespace drover::conformance {
namespace {

struct FaultyDeviceConfig {
    std::string fault, dir;
};
const auto kFaultyDeviceSchema = sdk::Schema<FaultyDeviceConfig>()
                                     .optional("fault", &FaultyDeviceConfig::fault)
                                     .optional("dir", &FaultyDeviceConfig::dir);

class FaultyDevice final : public sdk::DevicePlugin {
 public:
    std::string name() const override { return "faulty_device"; }
    std::string version() const override { return "0.1.0"; }
    std::optional<sdk::HclSpec> config_schema() const override { return kFaultyDeviceSchema.spec(); }
    Status set_config(std::string_view msgpack) override {
        DROVER_TRY(config_, kFaultyDeviceSchema.decode(msgpack));
        return {};
    }
    int64_t fingerprint_period_ns() const override { return 20 * kMillisecond; }
    Result<std::vector<sdk::DeviceGroup>> fingerprint() override {
        sdk::DeviceGroup group{"test", "card", "one", {{"a", true, "", ""}}, {}};
        if (has("invalid_name")) group.name = "85~C";
        if (path_exists(config_.dir + "/down") && !has("stays_healthy"))
            group.devices[0] = {"a", false, has("invalid_reason") ? "85~C" : "too hot", ""};
        if (has("unstable_ids")) group.devices.push_back({std::to_string(::getpid()), true, "", ""});
        return std::vector{group, chips(), cores()};
    }
    Result<sdk::DeviceReservation> reserve(const std::vector<std::string>& ids) override {
        if (ids[0] == "no-such-device") return Error(Code::NotFound, "no such device");
        if (ids[0].starts_with('c') && ids.size() == 2 && ids[1] == "c2")
            return Error(Code::FailedPrecondition, "the chips are not linked");
        sdk::DeviceReservation out;
        if (!has("tells_nothing")) out.env["IDS"] = fmt::to_string(fmt::join(ids, ","));
        out.devices.push_back({"/dev/card", has("missing_node") ? "/dev/no-such-node" : "/dev/null", "rw"});
        if (has("plain_file_node")) out.devices.push_back({"/dev/other", "/proc/version", "rw"});
        if (has("missing_mount"))
            out.mounts.emplace_back() = {.task_path = "/lib/x.so", .host_path = "/no/x.so"};
        return out;
    }
    Result<std::vector<sdk::DeviceGroupStats>> stats() override {
        sdk::DeviceGroupStats group{"test", "card", "one", {}};
        group.instances["a"].summary.value = int64_t{85};
        group.instances["a"].utilization_percent = has("per_mille") ? 850 : 85;
        return std::vector{group};
    }

    Status prepare_devices(const sdk::DeviceClaim& claim) override {
        // A transient error, which the host must retry.
        if (!tried_.exchange(true)) return sdk::recoverable_error("busy");
        if (!owner().empty() && (owner() != claim.alloc_id || has("prepares_once")))
            return Error(Code::FailedPrecondition, "the device is in use");
        prepared_here_ += owner().empty();
        return write_file(config_.dir + "/owner", claim.alloc_id);
    }
    Status release_devices(const sdk::DeviceClaim& claim) override {
        if (owner() != claim.alloc_id)
            return has("releases_once") ? Error(Code::NotFound, "not prepared") : Status();
        if (has("forgets_claims") && prepared_here_ == 0) return {};
        return remove_tree(config_.dir + "/owner");
    }

 private:
    sdk::DeviceGroup chips() const {
        sdk::DeviceGroup group{"test", "npu", "chip", {}, {}};
        group.device_class = sdk::DeviceClass::Accelerator;
        for (const char* id : {"c0", "c1", "c2"}) group.devices.push_back({id, true, "", ""});
        group.devices[0].pci_bus_id = "0000:03:00.0";
        if (!has("hides_sets")) group.valid_sets.listed = {{"c0", "c1"}, {"c2"}};
        if (has("unknown_member")) group.valid_sets.listed.push_back({"c0", "c7"});
        return group;
    }
    sdk::DeviceGroup cores() const {
        sdk::DeviceGroup group{
            "test", "npu", "core", {{has("same_id") ? "c1" : "k0", true, "", "0000:03:00.0"}}, {}};
        group.device_class = sdk::DeviceClass::Accelerator;
        if (!has("no_parent")) group.devices[0].parent = "c0";
        return group;
    }
    bool has(std::string_view fault) const { return config_.fault == fault; }
    std::string owner() const { return read_file(config_.dir + "/owner").value_or(""); }

    FaultyDeviceConfig config_;
    std::atomic<bool> tried_ = false;
    std::atomic<int> prepared_here_ = 0;
};

}  // namespace
}  // namespace drover::conformance

int main(int argc, char** argv) {
    return drover::sdk::serve<drover::conformance::FaultyDevice>(argc, argv);
}
