// SPDX-License-Identifier: Apache-2.0
#include "tls/machine_name.h"

#include "base/strings.h"
#include "base/uuid.h"
#include "tls/certificate.h"

namespace drover::tls {

constexpr std::string_view kMachineNameSuffix = ".machine.nomad";

std::string format_machine_name(const MachineName& machine) {
    return fmt::format("{}.{}{}", machine.id, machine.join_time, kMachineNameSuffix);
}

std::optional<MachineName> parse_machine_name(std::string_view name) {
    if (!name.ends_with(kMachineNameSuffix)) return {};
    name.remove_suffix(kMachineNameSuffix.size());
    const auto parts = split(name, '.');
    if (parts.size() != 2 || !is_uuid(parts[0])) return {};
    const auto join_time = parse_int(parts[1]);
    if (!join_time) return {};
    return MachineName{parts[0], *join_time};
}

std::string find_machine_name(const std::vector<std::string>& certificate_names) {
    for (const auto& name : certificate_names)
        if (parse_machine_name(name)) return name;
    return "";
}

std::string machine_name_in(std::string_view certificate_pem) {
    const auto chain = read_certificates(certificate_pem);
    return chain ? find_machine_name(certificate_info(chain->front().get()).names) : "";
}

}  // namespace drover::tls
