// SPDX-License-Identifier: Apache-2.0
#include "net/firewalld.h"

#include "base/clock.h"
#include "base/files.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::net {
namespace {

constexpr const char* kZone = "trusted";

// Calls a method over D-Bus, because firewall-cmd takes most of a second to start.
Result<std::string> call_firewalld(const std::string& method, const std::vector<std::string>& arguments) {
    const auto busctl = path_exists("/run/firewalld") ? find_program("busctl", kDefaultPath) : std::nullopt;
    if (!busctl) return Error(Code::Unavailable, "firewalld is not running");
    std::vector<std::string> command{*busctl,
                                     "call",
                                     "--auto-start=no",
                                     "--",
                                     "org.fedoraproject.FirewallD1",
                                     "/org/fedoraproject/FirewallD1",
                                     "org.fedoraproject.FirewallD1.zone",
                                     method,
                                     std::string(arguments.size(), 's')};
    command.insert(command.end(), arguments.begin(), arguments.end());
    const std::vector<std::string> environment;
    DROVER_TRY(const auto done,
               run_command(command, {.timeout_ns = 30 * kSecond, .environment = &environment}));
    if (done.exit_code == 0) return std::string(trim(done.output));
    return make_error(Code::Unknown, "firewalld's {}: {}", method, trim(done.both()));
}

}  // namespace

Status add_to_firewalld(const std::string& bridge) {
    if (call_firewalld("getZoneOfInterface", {bridge}).value_or("") != R"(s "")") return {};
    DROVER_CHECK(call_firewalld("addInterface", {kZone, bridge}));
    return {};
}

void remove_from_firewalld(const std::string& bridge) {
    static_cast<void>(call_firewalld("removeInterface", {kZone, bridge}));  // fails if it is in another zone
}

}  // namespace drover::net
