// SPDX-License-Identifier: Apache-2.0
// Total memory: /proc/meminfo, or what the configuration says. Huge pages: how many there are of each size.
#include "base/files.h"
#include "base/strings.h"
#include "fingerprint/detector.h"

namespace drover::fingerprint {

Status detect_memory(const Input& input, model::Node& node) {
    const int64_t configured_mb = input.config.client().memory_total_mb();
    int64_t bytes = configured_mb << 20;
    if (configured_mb == 0) {
        for (const auto& line : split(read_line(input, "/proc/meminfo"), '\n')) {
            if (!starts_with(line, "MemTotal:")) continue;
            std::string_view value = trim(std::string_view(line).substr(9));
            if (ends_with(value, " kB")) value.remove_suffix(3);
            bytes = parse_int(trim(value)).value_or(0) * 1024;
        }
    }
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
