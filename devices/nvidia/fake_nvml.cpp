// SPDX-License-Identifier: Apache-2.0
// A stand-in for libnvidia-ml.so.1 on machines without NVIDIA's driver, for tests alone. The GPUs are what
// the file $DROVER_FAKE_GPUS says, read anew whenever they are counted, a line each: "gpu key=value ..." and,
// below its GPU, "mig key=value ...". A value has '_' for a space. What a line does not have is not
// supported. `error=15` makes a GPU answer nothing but that; a line "driver error=9" the whole library.
// `nvlink=40,41` are the buses at the other ends of a GPU's links, `processes=PID:MIB,...` what runs on it.
// When `xid=79` appears in a line it is an event, once. "driver hang=1" keeps whoever counts the GPUs waiting
// while it stands there. `upgraded=1` on the first GPU fails only new processes.
#include <cstdlib>
#include <deque>
#include <fstream>
#include <map>
#include <mutex>
#include <sstream>
#include <string>
#include <thread>
#include <tuple>
#include <utility>
#include <vector>

#include "devices/nvidia/nvml_types.h"

namespace {

namespace nvml = drover::devices::nvml;
using nvml::Memory, nvml::PciInfo;

struct Fake {
    std::map<std::string, std::string> values;
    std::vector<Fake*> parts;
};
std::mutex mutex;
std::deque<Fake> all;  // grows only: handles stay good
std::vector<Fake*> gpus;
int broken = 0;
bool hangs = false;
std::deque<nvml::Event> events;
std::map<std::string, std::string> xids;  // as they were last read, by UUID
std::map<std::string, void*> watched;     // by UUID

constexpr int kSuccess = 0, kInvalid = 2, kNotSupported = 3, kNotFound = 6;

void read() {
    gpus.clear();
    broken = 0;
    hangs = false;
    const char* path = std::getenv("DROVER_FAKE_GPUS");
    std::ifstream file(path ? path : "");
    for (std::string line; std::getline(file, line);) {
        std::istringstream words(line);
        std::string kind;
        words >> kind;
        Fake fake;
        for (std::string word; words >> word;) {
            const size_t sign = word.find('=');
            std::string value = word.substr(sign + 1);
            for (char& c : value)
                if (c == '_') c = ' ';
            fake.values[word.substr(0, sign)] = value;
        }
        if (kind == "driver") broken = std::atoi(fake.values["error"].c_str());
        if (kind == "driver") hangs = fake.values.contains("hang");
        if (kind != "gpu" && (kind != "mig" || gpus.empty())) continue;
        all.push_back(std::move(fake));
        (kind == "gpu" ? gpus : gpus.back()->parts).push_back(&all.back());
        auto values = all.back().values;
        const auto gpu = watched.find(gpus.back()->values["uuid"]);
        if (gpu == watched.end() || std::exchange(xids[values["uuid"]], values["xid"]) == values["xid"] ||
            values["xid"].empty())
            continue;
        const auto instance =
            kind == "mig" ? static_cast<unsigned>(std::stoul(values["gi"])) : nvml::kWholeGpu;
        events.push_back({gpu->second, nvml::kXidEvent, std::stoull(values["xid"]), instance, 0});
    }
}

// Queues the file's new events, and leaves the GPUs as the last count found them.
void read_events() {
    const auto before = std::tuple(gpus, broken, hangs);
    read();
    std::tie(gpus, broken, hangs) = before;
}

int text(void* device, const char* key, char* out, unsigned length) {
    std::lock_guard lock(mutex);
    const auto& values = static_cast<Fake*>(device)->values;
    auto found = values.find(key);
    if (found == values.end()) return kNotSupported;
    out[found->second.copy(out, length - 1)] = '\0';
    return kSuccess;
}
template <class N>
int number(void* device, const char* key, N* out) {
    char digits[32];
    if (int rc = text(device, key, digits, sizeof digits)) return rc;
    *out = static_cast<N>(std::atoll(digits));
    return kSuccess;
}

std::vector<std::string> items(void* device, const char* key) {
    char all_of_them[4096] = "";
    text(device, key, all_of_them, sizeof all_of_them);
    std::vector<std::string> out;
    std::istringstream list(all_of_them);
    for (std::string item; std::getline(list, item, ',');) out.push_back(item);
    return out;
}

int memory(void* device, const char* total, const char* used, Memory* out) {
    if (int rc = number(device, total, &out->total)) return rc;
    if (number(device, used, &out->used)) out->used = 0;
    out->total <<= 20;
    out->used <<= 20;
    out->free = out->total - out->used;
    return kSuccess;
}

}  // namespace

extern "C" {
int nvmlInit_v2() {
    std::lock_guard lock(mutex);
    read();
    constexpr int kVersionMismatch = 18;
    return !gpus.empty() && gpus[0]->values.contains("upgraded") ? kVersionMismatch : broken;
}
int nvmlShutdown() {
    return kSuccess;
}
const char* nvmlErrorString(int code) {
    if (code == 9) return "Driver Not Loaded";
    if (code == 15) return "GPU is lost";
    if (code == 18) return "Driver/library version mismatch";
    return "an error of the stand-in";
}
int nvmlSystemGetDriverVersion(char* out, unsigned length) {
    out[std::string("550.54.15").copy(out, length - 1)] = '\0';
    return kSuccess;
}
int nvmlDeviceGetCount_v2(unsigned* count) {
    std::unique_lock lock(mutex);
    for (read(); hangs; read()) {
        lock.unlock();
        std::this_thread::sleep_for(std::chrono::milliseconds(20));
        lock.lock();
    }
    *count = static_cast<unsigned>(gpus.size());
    return broken;
}
int nvmlDeviceGetHandleByIndex_v2(unsigned index, void** device) {
    std::lock_guard lock(mutex);
    if (index >= gpus.size()) return kInvalid;
    *device = gpus[index];
    auto error = gpus[index]->values.find("error");
    return error == gpus[index]->values.end() ? kSuccess : std::atoi(error->second.c_str());
}
int nvmlDeviceGetHandleByUUID(const char* uuid, void** device) {
    std::lock_guard lock(mutex);
    for (Fake& fake : all) {
        if (fake.values["uuid"] != uuid) continue;
        *device = &fake;  // the newest of that name
    }
    return *device ? kSuccess : kNotFound;
}
int nvmlDeviceGetUUID(void* d, char* out, unsigned length) {
    return text(d, "uuid", out, length);
}
int nvmlDeviceGetName(void* d, char* out, unsigned length) {
    return text(d, "name", out, length);
}
int nvmlDeviceGetMinorNumber(void* d, unsigned* out) {
    return number(d, "minor", out);
}
int nvmlDeviceGetPowerManagementLimit(void* d, unsigned* out) {
    return number(d, "power_limit_mw", out);
}
int nvmlDeviceGetPowerUsage(void* d, unsigned* out) {
    return number(d, "power_mw", out);
}
int nvmlDeviceGetPersistenceMode(void* d, unsigned* out) {
    return number(d, "persistence", out);
}
int nvmlDeviceGetMaxPcieLinkGeneration(void* d, unsigned* out) {
    return number(d, "pci_generation", out);
}
int nvmlDeviceGetMaxPcieLinkWidth(void* d, unsigned* out) {
    return number(d, "pci_width", out);
}
int nvmlDeviceGetTemperature(void* d, unsigned, unsigned* out) {
    return number(d, "celsius", out);
}
int nvmlDeviceGetGpuInstanceId(void* d, unsigned* out) {
    return number(d, "gi", out);
}
int nvmlDeviceGetComputeInstanceId(void* d, unsigned* out) {
    return number(d, "ci", out);
}
int nvmlDeviceGetMemoryInfo(void* d, Memory* out) {
    return memory(d, "mib", "used_mib", out);
}
int nvmlDeviceGetUtilizationRates(void* d, nvml::Utilization* out) {  // NOLINT(readability-identifier-naming)
    out->memory = 0;
    return number(d, "utilization", &out->gpu);
}
int nvmlDeviceGetMaxClockInfo(void* d, unsigned domain, unsigned* out) {
    return number(d, domain == 0 ? "cores_mhz" : "memory_mhz", out);
}
int nvmlDeviceGetCudaComputeCapability(void* d, int* major, int* minor) {
    if (int rc = number(d, "capability", major)) return rc;
    *minor = *major % 10;
    *major /= 10;
    return kSuccess;
}
int nvmlDeviceGetPciInfo_v3(void* d, PciInfo* out) {
    *out = {};
    return number(d, "bus", &out->bus);
}
int nvmlDeviceGetTotalEccErrors(void* d, unsigned, unsigned, unsigned long long* out) {
    return number(d, "uncorrected", out);
}
int nvmlDeviceGetNvLinkState(void* d, unsigned link, unsigned* active) {
    *active = 1;
    return link < items(d, "nvlink").size() ? kSuccess : kInvalid;
}
int nvmlDeviceGetNvLinkRemotePciInfo_v2(void* d, unsigned link, PciInfo* out) {
    *out = {};
    out->bus = static_cast<unsigned>(std::stoul(items(d, "nvlink").at(link)));
    return kSuccess;
}
// The library also serves as libcuda.so.1, which fails with $DROVER_FAKE_CUDA_ERROR.
int cuInit(unsigned) {
    const char* error = std::getenv("DROVER_FAKE_CUDA_ERROR");
    return error ? std::stoi(error) : 0;
}
int cuDeviceGetCount(int* count) {
    *count = std::getenv("CUDA_VISIBLE_DEVICES") ? 1 : 0;
    return 0;
}

int nvmlDeviceGetComputeRunningProcesses_v3(void* d, unsigned* count, nvml::Process* out) {
    *count = 0;
    for (const auto& item : items(d, "processes"))
        out[(*count)++] = {static_cast<unsigned>(std::stoul(item)),
                           std::stoull(item.substr(item.find(':') + 1)) << 20, 0, 0};
    return kSuccess;
}
int nvmlDeviceGetGpuFabricInfo(void* d, nvml::FabricInfo* out) {
    *out = {};
    number(d, "cluster", &out->cluster_uuid[15]);
    number(d, "clique", &out->clique);
    return number(d, "fabric_state", &out->state);
}
int nvmlDeviceGetGpuFabricInfoV(void* d, nvml::FabricInfoV2* out) {
    if (out->version == 0x03000028 &&
        number(d, "fabric_summary", &reinterpret_cast<nvml::FabricInfoV3*>(out)->summary) == kSuccess)
        return nvmlDeviceGetGpuFabricInfo(d, &out->info);
    if (out->version != 0x02000024) return kInvalid;
    if (int rc = number(d, "fabric_health", &out->health_mask)) return rc;
    return nvmlDeviceGetGpuFabricInfo(d, &out->info);
}
int nvmlDeviceGetRemappedRows(void* d, unsigned*, unsigned*, unsigned*, unsigned* failed) {
    return number(d, "remap_failed", failed);
}
int nvmlDeviceGetFieldValues(void* d, int, nvml::FieldValue* out) {
    out->status =
        out->field == nvml::kRecoveryActionField ? number(d, "recovery", &out->value) : kNotSupported;
    return kSuccess;
}
int nvmlEventSetCreate(void** set) {
    const std::lock_guard lock(mutex);
    watched.clear();
    xids.clear();
    events.clear();
    *set = &events;
    return kSuccess;
}
int nvmlEventSetFree(void*) {
    return kSuccess;
}
int nvmlDeviceRegisterEvents(void* d, unsigned long long, void*) {
    const std::lock_guard lock(mutex);
    watched[static_cast<Fake*>(d)->values["uuid"]] = d;
    return kSuccess;
}
int nvmlEventSetWait_v2(void*, nvml::Event* out, unsigned timeout_ms) {
    constexpr int kTimeout = 10;
    const std::lock_guard lock(mutex);
    if (timeout_ms > 0) read_events();  // and returns early, rather than waiting
    if (events.empty()) return kTimeout;
    *out = events.front();
    events.pop_front();
    return kSuccess;
}
int nvmlDeviceGetMigMode(void* d, unsigned* current, unsigned* pending) {
    *pending = 0;
    return number(d, "mig", current);
}
int nvmlDeviceGetMaxMigDeviceCount(void*, unsigned* out) {
    *out = 7;
    return kSuccess;
}
int nvmlDeviceGetMigDeviceHandleByIndex(void* d, unsigned index, void** out) {
    std::lock_guard lock(mutex);
    const auto& parts = static_cast<Fake*>(d)->parts;
    if (index >= parts.size()) return kNotFound;
    *out = parts[index];
    return kSuccess;
}
}
