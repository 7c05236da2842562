// SPDX-License-Identifier: Apache-2.0
#include "net/iptables.h"

#include <algorithm>

#include "base/clock.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::net {
namespace {

Result<std::string> run_tool(const std::string& name, std::vector<std::string> command,
                             std::string_view input, int lock_fd) {
    constexpr int kNoSuchRule = 1, kNoSuchTable = 3;
    const auto program = find_program(name, kDefaultPath);
    if (!program)
        return make_error(Code::NotFound, "{} is not installed; install the iptables package", name);
    command.insert(command.begin(), {*program, "-w", "20"});
    DROVER_TRY(auto done,
               run_command(command, {.timeout_ns = 30 * kSecond, .input = input, .inherited_fd = lock_fd}));
    if (done.exit_code == 0) return std::move(done.output);
    const bool missing = done.exit_code == kNoSuchRule || done.exit_code == kNoSuchTable;
    // A timeout has the same exit code as a missing kernel module.
    const bool timed_out = done.error_output.find("holding the xtables lock") != std::string::npos;
    const Code other = timed_out ? Code::DeadlineExceeded : Code::Unknown;
    return make_error(missing ? Code::NotFound : other, "{} exited with {}: {}", name, done.exit_code,
                      trim(done.both()));
}

}  // namespace

Result<std::string> Iptables::run(const std::string& table, std::vector<std::string> arguments) const {
    arguments.insert(arguments.begin(), {"-t", table});
    return run_tool(v6 ? "ip6tables" : "iptables", std::move(arguments), "", lock_fd);
}

Status Iptables::restore(std::string_view script) const {
    if (script.empty()) return {};
    DROVER_CHECK(run_tool(v6 ? "ip6tables-restore" : "iptables-restore", {"--noflush"}, script, lock_fd));
    return {};
}

std::vector<DnatRule> parse_dnat_rules(std::string_view listing) {
    std::vector<DnatRule> out;
    for (const auto& rule : split(listing, '\n')) {
        const auto words = split(rule, ' ');
        const auto option = [&](std::string_view name) {
            const auto found = std::find(words.begin(), words.end(), name);
            return words.end() - found > 1 ? found[1] : std::string();
        };
        const auto port = parse_int(option("--dport"));
        if (!port || option("-j") != "DNAT") continue;
        const auto network = option("-d");
        out.push_back(
            {option("-A"), network.substr(0, network.find('/')), *port, option("--to-destination")});
    }
    return out;
}

}  // namespace drover::net
