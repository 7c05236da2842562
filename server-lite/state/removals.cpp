// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/removals.h"

#include <algorithm>

#include "base/error_reason.h"
#include "tls/join_token.h"
#include "tls/machine_name.h"

namespace drover::server {

bool is_revoked(const State& state, std::string_view machine_name) {
    const auto federation = state.federation.get("");
    if (state.removed_machines.empty() && !federation) return false;
    const auto machine = tls::parse_machine_name(machine_name);
    if (!machine) return false;
    const auto revokes = [&](const cluster::RemovedMachine& removed) {
        return removed.id() == machine->id && removed.join_time() >= machine->join_time;
    };
    if (const auto removed = state.removed_machines.get(machine->id); removed && revokes(*removed))
        return true;
    return federation && std::ranges::any_of(federation->regions(), [&](const auto& region) {
               return std::ranges::any_of(region.removed_servers(), revokes);
           });
}

bool is_removed_server(const State& state, std::string_view server_id) {
    if (server_id.empty()) return false;
    const auto has_id = [&](const auto& machine) { return machine->server_id() == server_id; };
    for (const auto& removed : state.removed_machines.in(RemovedMachines::ByRole, tls::kServerRole))
        if (has_id(removed) && !state.machines.get(removed->id()))
            return std::ranges::none_of(state.machines.in(Machines::ByRole, tls::kServerRole), has_id);
    return false;
}

bool is_removed_member(const State& state, std::string_view machine_name, std::string_view server_id) {
    return machine_name.empty() ? is_removed_server(state, server_id) : is_revoked(state, machine_name);
}

std::vector<RowPtr<Machines>> unnamed_servers(const State& state) {
    auto servers = state.machines.in(Machines::ByRole, tls::kServerRole);
    std::erase_if(servers, [](const auto& server) { return server->named(); });
    return servers;
}

Status check_machine(const State& state, std::string_view machine_name, bool local_server) {
    if (is_revoked(state, machine_name))
        return make_error(
            Code::Unauthenticated, ErrorReason::MachineRemoved,
            "machine {} was removed from the cluster: run `drover cluster join` with a new token",
            machine_name.substr(0, machine_name.find('.')));
    if (!local_server) return {};
    // A server that was removed before removals were recorded can name itself, but only without a join time.
    const auto machine = tls::parse_machine_name(machine_name);
    if (machine && (machine->join_time != 0 || state.machines.get(machine->id))) return {};
    if (state.machines.count_in(Machines::ByRole, tls::kServerRole) == 0 || !unnamed_servers(state).empty())
        return {};
    return Error(Code::Unauthenticated,
                 "the server certificate does not identify an enrolled machine: wait for its renewal, or run "
                 "`drover cluster "
                 "join` with a new token if the server was removed");
}

std::vector<std::string> carry_over_removals(const State& current, State& restored) {
    if (const auto federation = current.federation.get("")) restored.federation.put(federation);
    std::vector<std::string> revoked;
    current.removed_machines.each([&](std::string_view id, const RowPtr<RemovedMachines>& removed) {
        const auto saved = restored.removed_machines.get(id);
        if (!saved || saved->join_time() < removed->join_time()) restored.removed_machines.put(removed);
        const auto machine = restored.machines.get(id);
        if (!machine || machine->join_time() > removed->join_time()) return;
        restored.machines.remove(id);
        revoked.emplace_back(id);
    });
    return revoked;
}

}  // namespace drover::server
