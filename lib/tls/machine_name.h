// SPDX-License-Identifier: Apache-2.0
// The name by which a certificate of the cluster CA identifies its machine: `ID.JOIN_TIME.machine.nomad`. The
// join time tells a machine's enrollments apart, so joining again does not revive revoked certificates.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace drover::tls {

struct MachineName {
    std::string id;
    int64_t join_time = 0;  // 0 if a server signed the certificate itself and did not know the time
};

std::string format_machine_name(const MachineName& machine);
std::optional<MachineName> parse_machine_name(std::string_view name);

// Both return "" if the certificate names no machine.
std::string find_machine_name(const std::vector<std::string>& certificate_names);
std::string machine_name_in(std::string_view certificate_pem);

}  // namespace drover::tls
