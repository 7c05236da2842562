// SPDX-License-Identifier: Apache-2.0
// Total memory: /proc/meminfo, or what the configuration says. Huge pages: how many there are of each size.
#include "base/files.h"
#include "base/strings.h"
#include "fingerprint/detector.h"

namespace drover::fingerprint {

namespace {

// Returns the number that follows `label` in a file of the kernel.
std::optional<int64_t> labelled_number(const Input& input, const std::string& file, std::string_view label) {
    for (const auto& line : split(read_line(input, file), '\n'))
        if (const size_t at = line.find(label); at != std::string::npos)
            return parse_int(trim(replace_all(line.substr(at + label.size()), "kB", "")));
    return std::nullopt;
}

// On Grace and POWER9, a GPU's memory is a NUMA node without CPUs. Publishes each one, and returns their
// size.
int64_t detect_gpu_memory_nodes(const Input& input, model::Node& node) {
    const std::string gpus = "/proc/driver/nvidia/gpus/";
    int64_t kib = 0;
    for (const auto& card : list_dir(input.root + gpus).value_or(std::vector<std::string>())) {
        const int64_t id = labelled_number(input, gpus + card + "/numa_status", "Node:").value_or(-1);
        const auto dir = fmt::format("/sys/devices/system/node/node{}/", id);
        const int64_t size = labelled_number(input, dir + "meminfo", "MemTotal:").value_or(0);
        if (size <= 0 || !read_line(input, dir + "cpulist").empty()) continue;
        set_attribute(node, "unique.gpu.memory_node." + card, std::to_string(id));
        kib += size;
    }
    return kib;
}

}  // namespace

Status detect_memory(const Input& input, model::Node& node) {
    const int64_t configured_mb = input.config.client().memory_total_mb();
    const int64_t host_kib = labelled_number(input, "/proc/meminfo", "MemTotal:").value_or(0) -
                             detect_gpu_memory_nodes(input, node);
    const int64_t bytes = configured_mb != 0 ? configured_mb << 20 : host_kib * 1024;
    if (bytes <= 0) return make_error(Code::NotFound, "/proc/meminfo has no MemTotal");
    set_attribute(node, "memory.totalbytes", std::to_string(bytes));
    node.mutable_node_resources()->mutable_memory()->set_memory_mb(bytes >> 20);
    return {};
}

Status detect_hugepages(const Input& input, model::Node& node) {
    const std::string dir = "/sys/kernel/mm/hugepages/";
    for (const auto& name : list_dir(input.root + dir).value_or(std::vector<std::string>())) {
        const auto kib = parse_int(replace_all(replace_all(name, "hugepages-", ""), "kB", ""));
        const auto pages = parse_int(read_line(input, dir + name + "/nr_hugepages"));
        if (!kib || !pages) continue;
        const auto size = *kib % (1 << 20) == 0 ? fmt::format("{}GiB", *kib >> 20)
                          : *kib % 1024 == 0    ? fmt::format("{}MiB", *kib >> 10)
                                                : fmt::format("{}KiB", *kib);
        set_attribute(node, "memory.hugepages." + size, std::to_string(*pages));
    }
    return {};
}

}  // namespace drover::fingerprint
