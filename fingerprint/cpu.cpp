// SPDX-License-Identifier: Apache-2.0
// The machine's topology (machine.h) in the node; speeds by sysfs, /proc/cpuinfo and SMBIOS; what of it may
// be given away by the configuration and the machine's cpuset.
#include <cmath>
#include <set>

#include "base/files.h"
#include "base/strings.h"
#include "fingerprint/architecture.h"
#include "fingerprint/detector.h"
#include "fingerprint/machine.h"

namespace drover::fingerprint {
namespace {

struct CpuInfo {
    std::string model;
    double mhz = 0;
};

CpuInfo read_cpuinfo(const Input& input) {
    CpuInfo out;
    for (const auto& line : split(read_line(input, "/proc/cpuinfo"), '\n')) {
        const auto colon = line.find(':');
        if (colon == std::string::npos) continue;
        const auto key = trim(std::string_view(line).substr(0, colon));
        const auto value = trim(std::string_view(line).substr(colon + 1));
        if (key == "model name" && out.model.empty()) out.model = value;
        if (key == "cpu MHz") out.mhz = std::max(out.mhz, parse_double(value).value_or(0));
    }
    return out;
}

// Returns the highest current speed in the SMBIOS processor entries (type 4), or 0. Only root can read them.
uint64_t read_smbios_mhz(const Input& input) {
    // The field "Max Speed" is what the socket supports, not what the processor does.
    constexpr size_t kLengthOffset = 0x01, kCurrentSpeedOffset = 0x16, kStatusOffset = 0x18;
    constexpr uint64_t kSocketPopulated = 0x40, kPlausibleMhzMax = 10'000;
    const auto dir = input.root + "/sys/firmware/dmi/entries";
    const auto names = list_dir(dir);
    if (!names) return 0;
    uint64_t highest = 0;
    for (const auto& name : *names) {
        if (!name.starts_with("4-")) continue;
        const auto entry = read_file(fmt::format("{}/{}/raw", dir, name)).value_or("");
        const auto byte = [&](size_t offset) -> uint64_t {
            return static_cast<unsigned char>(entry[offset]);
        };
        if (entry.size() <= kStatusOffset || byte(kLengthOffset) <= kStatusOffset) continue;
        const uint64_t mhz = byte(kCurrentSpeedOffset) | byte(kCurrentSpeedOffset + 1) << 8;
        if ((byte(kStatusOffset) & kSocketPopulated) != 0 && mhz <= kPlausibleMhzMax)
            highest = std::max(highest, mhz);
    }
    return highest;
}

// Returns false if the speed of any core is a guess.
bool read_speeds(const Input& input, double cpuinfo_mhz, Machine* machine) {
    constexpr uint64_t kGuessedMhz = 1000;
    std::optional<uint64_t> smbios_mhz;
    for (auto& core : machine->cores) {
        const std::string dir = fmt::format("/sys/devices/system/cpu/cpu{}/cpufreq/", core.id);
        core.base_mhz = parse_uint(read_line(input, dir + "base_frequency")).value_or(0) / 1000;
        core.max_mhz = parse_uint(read_line(input, dir + "cpuinfo_max_freq")).value_or(0) / 1000;
        if (core.mhz() == 0) core.base_mhz = static_cast<uint64_t>(std::llround(cpuinfo_mhz));
        if (core.mhz() != 0) continue;
        // Virtual machines on arm64 have neither. A speed below the guess is probably that of an idle core.
        if (!smbios_mhz) smbios_mhz = read_smbios_mhz(input);
        core.base_mhz = std::max(*smbios_mhz, kGuessedMhz);
    }
    return !smbios_mhz || *smbios_mhz >= kGuessedMhz;
}

// The cores that tasks may reserve: those of the machine's cpuset, of reservable_cores, less reserved.cores.
Status disable_cores(const Input& input, model::NodeTopology* topology) {
    const auto& client = input.config.client();
    const auto list = [](const std::string& text) {
        const auto ids = *parse_id_list(text);
        return std::set<uint64_t>(ids.begin(), ids.end());
    };
    const auto reservable = list(client.reservable_cores()), reserved = list(client.reserved().cores());
    std::set<uint64_t> known;
    for (const auto& core : topology->cores()) known.insert(core.id());
    for (const auto& [key, ids] :
         {std::pair("reservable_cores", reservable), std::pair("reserved: cores", reserved)}) {
        for (uint64_t id : ids) {
            if (known.count(id) == 0)
                return make_error(Code::InvalidArgument, "client: {}: there is no core {} on this machine",
                                  key, id);
        }
    }
    for (auto& core : *topology->mutable_cores()) {
        if ((!reservable.empty() && reservable.count(core.id()) == 0) || reserved.count(core.id()) != 0)
            core.set_disable(true);
    }
    return {};
}

model::NodeTopology to_model(const Machine& machine) {
    model::NodeTopology out;
    for (uint32_t id : machine.numa_nodes) out.add_node_ids(id);
    if (machine.numa_nodes.size() > 1)
        out.mutable_memory_mb()->Assign(machine.memory_mb.begin(), machine.memory_mb.end());
    out.mutable_pci()->Assign(machine.pci.begin(), machine.pci.end());
    for (const auto& row : machine.distances) {
        auto* values = out.add_distances();
        for (uint32_t value : row) values->add_values(value);
    }
    for (const auto& core : machine.cores) {
        auto* to = out.add_cores();
        to->set_id(core.id);
        to->set_socket_id(core.socket);
        to->set_node_id(core.numa);
        to->set_physical(core.physical);
        if (core.l3) to->set_l3(*core.l3);
        to->set_grade(!core.efficient);
        to->set_disable(!core.allowed);
        to->set_base_speed(core.base_mhz);
        to->set_max_speed(core.max_mhz);
    }
    return out;
}

void describe_numa(const Machine& machine, model::Node& node) {
    set_attribute(node, "numa.node.count", std::to_string(std::max<size_t>(machine.numa_nodes.size(), 1)));
    std::map<uint32_t, std::vector<uint32_t>> by_node;
    for (const auto& core : machine.cores) by_node[core.numa].push_back(core.id);
    for (const auto& [id, cores] : by_node)
        set_attribute(node, fmt::format("numa.node{}.cores", id), format_id_list(cores));
}

void describe_speeds(const Machine& machine, model::Node& node) {
    std::map<bool, std::pair<uint64_t, uint64_t>> kinds;  // efficient -> count, MHz
    for (const auto& core : machine.cores) {
        auto& [count, mhz] = kinds[core.efficient];
        ++count;
        mhz = std::max(mhz, core.mhz());
    }
    set_attribute(node, "cpu.numcores", std::to_string(machine.cores.size()));
    if (kinds.size() == 1)
        return set_attribute(node, "cpu.frequency", std::to_string(kinds.begin()->second.second));
    for (const auto& [efficient, found] : kinds) {
        const char* grade = efficient ? "efficiency" : "performance";
        set_attribute(node, fmt::format("cpu.numcores.{}", grade), std::to_string(found.first));
        set_attribute(node, fmt::format("cpu.frequency.{}", grade), std::to_string(found.second));
    }
}

}  // namespace

Status detect_cpu(const Input& input, model::Node& node) {
    set_attribute(node, "cpu.arch", architecture());
    const CpuInfo info = read_cpuinfo(input);
    if (!info.model.empty()) set_attribute(node, "cpu.modelname", info.model);

    DROVER_TRY(Machine machine, read_machine());
    if (read_speeds(input, info.mhz, &machine))
        node.mutable_attributes()->erase("cpu.frequency.guessed");
    else
        set_attribute(node, "cpu.frequency.guessed", "true");
    describe_numa(machine, node);
    describe_speeds(machine, node);

    auto* topology = node.mutable_node_resources()->mutable_processors()->mutable_topology();
    *topology = to_model(machine);
    DROVER_CHECK(disable_cores(input, topology));
    const auto& client = input.config.client();
    uint64_t total = 0, usable = 0;
    auto* cpu = node.mutable_node_resources()->mutable_cpu();
    for (int i = 0; i < topology->cores_size(); ++i) {
        const uint64_t mhz = machine.cores[static_cast<size_t>(i)].mhz();
        total += mhz;
        if (topology->cores(i).disable()) continue;
        usable += mhz;
        cpu->add_reservable_cpu_cores(static_cast<uint32_t>(topology->cores(i).id()));
    }
    if (client.cpu_total_compute() > 0) total = usable = static_cast<uint64_t>(client.cpu_total_compute());
    topology->set_override_total_compute(static_cast<uint64_t>(client.cpu_total_compute()));
    const auto withheld = static_cast<uint64_t>(client.reserved().cpu());
    topology->set_override_withold_compute(withheld);
    // Reserved cores are gone for good; reserved MHz are subtracted by whoever asks what is available.
    cpu->set_cpu_shares(static_cast<int64_t>(usable));
    cpu->set_total_cpu_cores(static_cast<uint32_t>(machine.cores.size()));
    set_attribute(node, "cpu.totalcompute", std::to_string(total));
    set_attribute(node, "cpu.usablecompute", std::to_string(usable > withheld ? usable - withheld : 0));
    set_attribute(node, "cpu.reservablecores", std::to_string(cpu->reservable_cpu_cores_size()));
    return {};
}

}  // namespace drover::fingerprint
