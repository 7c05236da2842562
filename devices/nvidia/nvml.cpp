// SPDX-License-Identifier: Apache-2.0
// Names, numbers and layouts are those of NVML's C interface, version 2 of its functions where there is one.
#include "devices/nvidia/nvml.h"

#include <dlfcn.h>
#include <unistd.h>

#include <mutex>

#include "base/strings.h"
#include "devices/nvidia/fault_listener.h"
#include "devices/nvidia/nvml_types.h"

namespace drover::devices {
namespace {

constexpr int kSuccess = 0, kNotSupported = 3, kNotFound = 6, kInvalidArgument = 2;
constexpr unsigned kGraphicsClock = 0, kMemoryClock = 2, kGpuSensor = 0;
constexpr unsigned kCorrected = 0, kSinceLoaded = 0, kL1 = 0, kL2 = 1, kDeviceMemory = 2;
constexpr size_t kTextBytes = 96;  // the longest name and UUID
constexpr unsigned kUncorrected = 1, kGpusMax = 256, kLinksMax = 36, kMigMax = 64, kProcessesMax = 512;
constexpr int64_t kDoubleBitXid = 48;

using Device = void*;
using nvml::Memory, nvml::PciInfo, nvml::Utilization;

using Number = int(Device, unsigned*);
using Sampled = int(Device, unsigned* percent, unsigned* period_us);
using Text = int(Device, char*, unsigned);

int64_t mib(unsigned long long bytes) {
    return static_cast<int64_t>(bytes >> 20);
}

// As the kernel writes it: NVML has eight digits for the domain, and capitals.
std::string address_text(const PciInfo& place) {
    return fmt::format("{:04x}:{:02x}:{:02x}.0", place.domain, place.bus, place.device);
}

// Whatever the library has put there, also without an end.
std::string buffer_text(const char (&buffer)[kTextBytes]) {
    return valid_utf8(std::string(buffer, ::strnlen(buffer, kTextBytes)));
}

// What is not supported, or not in this version of the library, is absent.
std::optional<int64_t> number(Number* ask, Device device, unsigned divisor = 1) {
    unsigned value = 0;
    if (!ask || ask(device, &value) != kSuccess) return std::nullopt;
    return value / divisor;
}
std::optional<bool> flag(Number* ask, Device device) {
    const auto value = number(ask, device);
    return value ? std::optional(*value != 0) : std::nullopt;
}
std::optional<int64_t> percent(Sampled* ask, Device device) {
    unsigned value = 0, period = 0;
    if (!ask || ask(device, &value, &period) != kSuccess) return std::nullopt;
    return value;
}

// One lane's rate each way in MB/s, after encoding, by generation of PCI Express.
std::optional<int64_t> pci_rate(std::optional<int64_t> generation, std::optional<int64_t> lanes) {
    constexpr int64_t kLane[] = {0, 250, 500, 985, 1969, 3938, 7563};
    if (!generation || !lanes || *generation < 1 || *generation >= std::ssize(kLane)) return std::nullopt;
    return kLane[*generation] * *lanes;
}

}  // namespace

struct Nvml::Library {
    void* handle = nullptr;
    int (*init)() = nullptr;
    int (*shutdown)() = nullptr;
    const char* (*error_string)(int) = nullptr;
    int (*driver_version)(char*, unsigned) = nullptr;
    int (*count)(unsigned*) = nullptr;
    int (*by_index)(unsigned, Device*) = nullptr;
    int (*by_uuid)(const char*, Device*) = nullptr;
    Text *uuid = nullptr, *name = nullptr;
    // Optional from here on: a library may be older than a function.
    Number *minor = nullptr, *power_limit = nullptr, *power = nullptr, *display = nullptr,
           *persistence = nullptr;
    Number *pci_generation = nullptr, *pci_width = nullptr;
    Number *mig_count = nullptr, *gpu_instance = nullptr, *compute_instance = nullptr;
    Sampled *encoder = nullptr, *decoder = nullptr;
    int (*pci)(Device, PciInfo*) = nullptr;
    int (*memory)(Device, Memory*) = nullptr;
    int (*bar1)(Device, Memory*) = nullptr;
    int (*clock_max)(Device, unsigned domain, unsigned* mhz) = nullptr;
    int (*temperature)(Device, unsigned sensor, unsigned* celsius) = nullptr;
    int (*utilization)(Device, Utilization*) = nullptr;
    int (*compute_capability)(Device, int* major, int* minor) = nullptr;
    int (*ecc)(Device, unsigned type, unsigned since, unsigned where, unsigned long long*) = nullptr;
    int (*mig_mode)(Device, unsigned* current, unsigned* pending) = nullptr;
    int (*mig_at)(Device, unsigned index, Device*) = nullptr;
    int (*ecc_total)(Device, unsigned type, unsigned since, unsigned long long*) = nullptr;
    int (*link_state)(Device, unsigned link, unsigned* active) = nullptr;
    int (*link_end)(Device, unsigned link, PciInfo*) = nullptr;
    int (*processes)(Device, unsigned* count, nvml::Process*) = nullptr;
    int (*fabric)(Device, nvml::FabricInfo*) = nullptr;
    int (*fabric_v2)(Device, nvml::FabricInfoV2*) = nullptr;
    int (*remapped_rows)(Device, unsigned* corrected, unsigned* uncorrected, unsigned* pending,
                         unsigned* failed) = nullptr;
    int (*fields)(Device, int count, nvml::FieldValue*) = nullptr;
    int (*events_create)(void**) = nullptr;
    int (*events_free)(void*) = nullptr;
    int (*events_register)(Device, unsigned long long types, void* set) = nullptr;
    int (*events_wait)(void* set, nvml::Event*, unsigned timeout_ms) = nullptr;

    void* events = nullptr;  // null: the driver has none
    std::mutex watched_mutex;
    std::map<Device, std::string>
        watched;  // their PCI addresses: a GPU that has failed does not tell it any more
    std::unique_ptr<FaultListener> faults;

    ~Library() {
        if (handle) ::dlclose(handle);
    }

    template <class F>
    bool load(const char* symbol, F*& function) {
        function = reinterpret_cast<F*>(::dlsym(handle, symbol));
        return function != nullptr;
    }
    bool load_all();

    Error error(const char* what, int code) const {
        return make_error(code == kNotFound ? Code::NotFound : Code::Internal, "{}: {}", what,
                          error_string(code));
    }
    Result<std::string> text(const char* what, Text* ask, Device device) const {
        char buffer[kTextBytes] = {};
        if (int rc = ask(device, buffer, sizeof buffer); rc != kSuccess) return error(what, rc);
        if (buffer[0] == '\0')
            return make_error(Code::Internal, "{}: the driver returned an empty string", what);
        return buffer_text(buffer);
    }
    std::optional<Memory> memory_of(int (*ask)(Device, Memory*), Device device) const {
        Memory out{};
        return ask && ask(device, &out) == kSuccess ? std::optional(out) : std::nullopt;
    }
    std::optional<int64_t> clock(Device device, unsigned domain) const {
        unsigned mhz = 0;
        if (!clock_max || clock_max(device, domain, &mhz) != kSuccess) return std::nullopt;
        return mhz;
    }
    std::optional<int64_t> ecc_of(Device device, unsigned where) const {
        unsigned long long errors = 0;
        if (!ecc || ecc(device, kCorrected, kSinceLoaded, where, &errors) != kSuccess) return std::nullopt;
        return static_cast<int64_t>(errors);
    }
    void watch(Device device, const std::string& address) {
        const std::lock_guard lock(watched_mutex);
        if (!events || !watched.emplace(device, address).second) return;
        // Cards without ECC refuse the two together.
        if (events_register(device, nvml::kXidEvent | nvml::kDoubleBitEvent, events) != kSuccess)
            events_register(device, nvml::kXidEvent, events);
    }
    std::optional<GpuFault> next_fault(unsigned timeout_ms) {
        nvml::Event event{};
        if (!events || events_wait(events, &event, timeout_ms) != kSuccess) return std::nullopt;
        const bool xid = event.type == nvml::kXidEvent;
        const std::lock_guard lock(watched_mutex);
        const auto gpu = watched.find(event.device);
        if (gpu == watched.end()) return std::nullopt;
        GpuFault fault{gpu->second, {}, xid ? static_cast<int64_t>(event.data) : kDoubleBitXid};
        if (xid && event.gpu_instance != nvml::kWholeGpu) fault.gpu_instance = event.gpu_instance;
        return fault;
    }
    std::map<std::string, uint32_t> links(Device device) const {
        std::map<std::string, uint32_t> ends;
        for (unsigned link = 0; link_state && link_end && link < kLinksMax; ++link) {
            unsigned active = 0;
            PciInfo end{};
            if (link_state(device, link, &active) == kSuccess && active &&
                link_end(device, link, &end) == kSuccess)
                ++ends[address_text(end)];
        }
        return ends;
    }
    void read_fabric(Device device, Gpu& gpu) const;
    void read_repair_state(Device device, Gpu& gpu) const;
    Result<Gpu> whole(Device device) const;
    Result<std::vector<Gpu>> instances(Device device, const Gpu& whole) const;
};

bool Nvml::Library::load_all() {
    load("nvmlDeviceGetMinorNumber", minor);
    load("nvmlDeviceGetPowerManagementLimit", power_limit);
    load("nvmlDeviceGetPowerUsage", power);
    load("nvmlDeviceGetDisplayMode", display);
    load("nvmlDeviceGetPersistenceMode", persistence);
    load("nvmlDeviceGetMaxPcieLinkGeneration", pci_generation);
    load("nvmlDeviceGetMaxPcieLinkWidth", pci_width);
    load("nvmlDeviceGetMaxMigDeviceCount", mig_count);
    load("nvmlDeviceGetGpuInstanceId", gpu_instance);
    load("nvmlDeviceGetComputeInstanceId", compute_instance);
    load("nvmlDeviceGetEncoderUtilization", encoder);
    load("nvmlDeviceGetDecoderUtilization", decoder);
    load("nvmlDeviceGetPciInfo_v3", pci);
    load("nvmlDeviceGetMemoryInfo", memory);
    load("nvmlDeviceGetBAR1MemoryInfo", bar1);
    load("nvmlDeviceGetMaxClockInfo", clock_max);
    load("nvmlDeviceGetTemperature", temperature);
    load("nvmlDeviceGetUtilizationRates", utilization);
    load("nvmlDeviceGetCudaComputeCapability", compute_capability);
    load("nvmlDeviceGetMemoryErrorCounter", ecc);
    load("nvmlDeviceGetMigMode", mig_mode);
    load("nvmlDeviceGetMigDeviceHandleByIndex", mig_at);
    load("nvmlDeviceGetTotalEccErrors", ecc_total);
    load("nvmlDeviceGetNvLinkState", link_state);
    load("nvmlDeviceGetNvLinkRemotePciInfo_v2", link_end);
    load("nvmlDeviceGetComputeRunningProcesses_v3", processes);
    load("nvmlDeviceGetGpuFabricInfo", fabric);
    load("nvmlDeviceGetGpuFabricInfoV", fabric_v2);
    load("nvmlDeviceGetRemappedRows", remapped_rows);
    load("nvmlDeviceGetFieldValues", fields);
    load("nvmlEventSetCreate", events_create);
    load("nvmlEventSetFree", events_free);
    load("nvmlDeviceRegisterEvents", events_register);
    load("nvmlEventSetWait_v2", events_wait);
    return load("nvmlInit_v2", init) && load("nvmlShutdown", shutdown) &&
           load("nvmlErrorString", error_string) && load("nvmlSystemGetDriverVersion", driver_version) &&
           load("nvmlDeviceGetCount_v2", count) && load("nvmlDeviceGetHandleByIndex_v2", by_index) &&
           load("nvmlDeviceGetHandleByUUID", by_uuid) && load("nvmlDeviceGetUUID", uuid) &&
           load("nvmlDeviceGetName", name);
}

Nvml::Nvml(std::unique_ptr<Library> library) : library_(std::move(library)) {}
Nvml::~Nvml() {
    library_->faults.reset();
    if (library_->events) library_->events_free(library_->events);
    library_->shutdown();
}

Result<std::shared_ptr<const Nvml>> Nvml::open(std::function<void()> on_fault) {
    auto library = std::make_unique<Library>();
    library->handle = ::dlopen("libnvidia-ml.so.1", RTLD_NOW | RTLD_LOCAL);
    if (!library->handle) return make_error(Code::NotFound, "no NVIDIA driver: {}", ::dlerror());
    if (!library->load_all())
        return make_error(Code::Unimplemented, "the NVIDIA driver is too old: {}", ::dlerror());
    if (int rc = library->init(); rc != kSuccess) return library->error("libnvidia-ml.so.1", rc);
    if (!library->events_create || !library->events_free || !library->events_register ||
        !library->events_wait || library->events_create(&library->events) != kSuccess)
        library->events = nullptr;
    library->faults = std::make_unique<FaultListener>(
        [source = library.get()](unsigned timeout_ms) { return source->next_fault(timeout_ms); },
        library->events ? std::move(on_fault) : nullptr);
    return std::shared_ptr<const Nvml>(new Nvml(std::move(library)));
}

Result<std::string> Nvml::driver_version() const {
    char buffer[kTextBytes] = {};
    if (int rc = library_->driver_version(buffer, sizeof buffer); rc != kSuccess)
        return library_->error("get the driver version", rc);
    return buffer_text(buffer);
}

Result<unsigned> Nvml::count() const {
    unsigned count = 0;
    if (int rc = library_->count(&count); rc != kSuccess) return library_->error("get the GPU count", rc);
    if (count > kGpusMax)
        return make_error(Code::Internal, "the driver reports {} GPUs, expected at most {}", count, kGpusMax);
    return count;
}

void Nvml::Library::read_fabric(Device device, Gpu& gpu) const {
    nvml::FabricInfoV3 newest;
    nvml::FabricInfoV2& report = newest.base;
    nvml::FabricInfo& info = report.info;
    const auto ask = [&] {
        if (fabric_v2 && fabric_v2(device, &report) == kSuccess) return true;
        newest = {nvml::FabricInfoV2()};
        return false;
    };
    bool known = ask();
    if (!known) known = ask();                                        // with version 2
    if (!known) known = fabric && fabric(device, &info) == kSuccess;  // older drivers report no health
    if (!known || info.state == 0) return;
    if (newest.summary > nvml::kFabricHealthy)
        gpu.fabric_error =
            newest.summary == nvml::kFabricLimited ? "its capacity is limited" : "it is unhealthy";
    if ((report.health_mask & nvml::kBandwidthBits) == nvml::kBandwidthDegraded)
        gpu.fabric_error = "its bandwidth is degraded";
    if ((report.health_mask & nvml::kRouteHealthBits) == nvml::kRouteUnhealthy)
        gpu.fabric_error = "a route is unhealthy";
    if (info.state != nvml::kFabricCompleted) {
        gpu.fabric_error = "registration has not completed";
    } else if (info.status != kSuccess) {
        if (info.status != kNotSupported) gpu.fabric_error = error_string(info.status);
    } else if (std::ranges::count(info.cluster_uuid, 0) < std::ssize(info.cluster_uuid)) {
        // A fabric inside one machine has the nil UUID.
        for (const unsigned byte : info.cluster_uuid) gpu.nvlink_domain += fmt::format("{:02x}", byte);
        for (const size_t dash : {8, 13, 18, 23}) gpu.nvlink_domain.insert(dash, "-");
        gpu.nvlink_domain += fmt::format(".{}", info.clique);
    }
}

void Nvml::Library::read_repair_state(Device device, Gpu& gpu) const {
    unsigned corrected = 0, uncorrected = 0, pending = 0, failed = 0;
    if (remapped_rows && remapped_rows(device, &corrected, &uncorrected, &pending, &failed) == kSuccess) {
        gpu.remap_failed = failed != 0;
    }
    nvml::FieldValue action{};
    action.field = nvml::kRecoveryActionField;
    if (fields && fields(device, 1, &action) == kSuccess && action.status == kSuccess)
        gpu.recovery = static_cast<Gpu::Recovery>(action.value & 0xff);
}

Result<Gpu> Nvml::Library::whole(Device device) const {
    Gpu out;
    DROVER_TRY(out.uuid, text("UUID", uuid, device));
    DROVER_TRY(out.name, text("name", name, device));
    PciInfo place{};
    if (pci && pci(device, &place) == kSuccess) out.pci_bus_id = address_text(place);
    out.nvlinks = links(device);
    read_fabric(device, out);
    read_repair_state(device, out);
    if (unsigned long long errors = 0;
        ecc_total && ecc_total(device, kUncorrected, kSinceLoaded, &errors) == kSuccess)
        out.uncorrected_errors = static_cast<int64_t>(errors);
    out.minor = number(minor, device);
    Memory own{};
    const int memory_status = memory ? memory(device, &own) : kNotFound;
    if (memory_status == kSuccess) out.memory_mib = mib(own.total);
    // A GPU without its own memory, such as the GB10, uses the machine's.
    if (memory_status == kNotSupported)
        out.memory_mib = mib(::sysconf(_SC_PHYS_PAGES) * ::sysconf(_SC_PAGESIZE));
    if (auto all = memory_of(bar1, device)) out.bar1_mib = mib(all->total);
    out.power_limit_w = number(power_limit, device, 1000);
    out.cores_clock_mhz = clock(device, kGraphicsClock);
    out.memory_clock_mhz = clock(device, kMemoryClock);
    out.pci_mb_per_s = pci_rate(number(pci_generation, device), number(pci_width, device));
    int high = 0, low = 0;
    if (compute_capability && compute_capability(device, &high, &low) == kSuccess)
        out.compute_capability = high + low / 10.0;
    out.display = flag(display, device);
    out.persistence = flag(persistence, device);
    return out;
}

Result<std::vector<Gpu>> Nvml::Library::instances(Device device, const Gpu& whole) const {
    std::vector<Gpu> out;
    const int64_t most = std::min<int64_t>(number(mig_count, device).value_or(0), kMigMax);
    for (unsigned i = 0; i < most; ++i) {
        Device instance = nullptr;
        const int rc = mig_at ? mig_at(device, i, &instance) : kNotSupported;
        if (rc == kNotFound || rc == kInvalidArgument) continue;  // nothing was made at this place
        if (rc != kSuccess) return error("MIG instance", rc);
        Gpu part = whole;
        part.parent_uuid = whole.uuid;
        part.nvlinks.clear();  // instances cannot use them
        part.uncorrected_errors =
            0;  // the driver keeps an error to its instance, and tells which by an event
        DROVER_TRY(part.uuid, text("UUID of a MIG instance", uuid, instance));
        DROVER_TRY(part.name, text("name of a MIG instance", name, instance));
        if (auto all = memory_of(memory, instance)) part.memory_mib = mib(all->total);
        const auto gpu = number(gpu_instance, instance), compute = number(compute_instance, instance);
        if (!gpu || !compute)
            return make_error(Code::Internal, "{}: the driver does not report its MIG instance IDs",
                              part.uuid);
        part.mig = Gpu::Instance{*gpu, *compute};
        out.push_back(std::move(part));
    }
    return out;
}

Result<std::vector<Gpu>> Nvml::at(unsigned index) const {
    Device device = nullptr;
    if (int rc = library_->by_index(index, &device); rc != kSuccess) return library_->error("GPU", rc);
    DROVER_TRY(Gpu whole, library_->whole(device));
    // Optional queries hide their errors, so check that the GPU was not lost during them.
    if (int rc = library_->by_index(index, &device); rc != kSuccess) return library_->error("GPU", rc);
    library_->watch(device, whole.pci_bus_id);
    unsigned on = 0, later = 0;
    if (library_->mig_mode && library_->mig_mode(device, &on, &later) == kSuccess && on != 0) {
        DROVER_TRY(auto instances, library_->instances(device, whole));
        if (!instances.empty()) return instances;
        whole.lacks_instances = true;
    }
    return std::vector<Gpu>{std::move(whole)};
}

Result<GpuUsage> Nvml::usage(const Gpu& gpu) const {
    Device device = nullptr;
    if (int rc = library_->by_uuid(gpu.uuid.c_str(), &device); rc != kSuccess)
        return library_->error(gpu.uuid.c_str(), rc);
    GpuUsage out;
    if (auto now = library_->memory_of(library_->memory, device)) out.memory_mib = mib(now->used);
    std::vector<nvml::Process> running(kProcessesMax);
    if (unsigned count = kProcessesMax;
        library_->processes && library_->processes(device, &count, running.data()) == kSuccess)
        for (unsigned i = 0; i < std::min(count, kProcessesMax); ++i)
            if (running[i].memory_bytes != ~0ull)
                out.process_mib[running[i].pid] += mib(running[i].memory_bytes);
    if (gpu.mig) return out;  // the rest is measured for whole GPUs only
    if (auto now = library_->memory_of(library_->bar1, device)) out.bar1_mib = mib(now->used);
    out.power_w = number(library_->power, device, 1000);
    unsigned celsius = 0;
    if (library_->temperature && library_->temperature(device, kGpuSensor, &celsius) == kSuccess)
        out.temperature_c = celsius;
    Utilization busy{};
    if (library_->utilization && library_->utilization(device, &busy) == kSuccess) {
        out.gpu_percent = busy.gpu;
        out.memory_percent = busy.memory;
    }
    out.encoder_percent = percent(library_->encoder, device);
    out.decoder_percent = percent(library_->decoder, device);
    out.ecc_l1 = library_->ecc_of(device, kL1);
    out.ecc_l2 = library_->ecc_of(device, kL2);
    out.ecc_memory = library_->ecc_of(device, kDeviceMemory);
    return out;
}

std::vector<GpuFault> Nvml::faults() const {
    return library_->faults->take();
}

}  // namespace drover::devices
