// SPDX-License-Identifier: Apache-2.0
#include "drover/resolv_conf.h"

#include "base/files.h"
#include "base/strings.h"

namespace drover::sdk {
namespace {

DnsConfig read_dns_config(const std::string& path) {
    DnsConfig out;
    for (const std::string& line : split(read_file(path, 1 << 20).value_or(""), '\n')) {
        std::vector<std::string> words;
        for (const std::string& word : split(replace_all(line, "\t", " "), ' '))
            if (!word.empty()) words.push_back(word);
        if (words.size() < 2) continue;
        const std::vector<std::string> values(words.begin() + 1, words.end());
        if (words[0] == "nameserver") out.servers.push_back(values[0]);
        if (words[0] == "search") out.searches = values;
        if (words[0] == "options") out.options = values;
    }
    return out;
}

bool is_loopback(const std::string& server) {
    return starts_with(server, "127.") || server == "::1";
}

// As `own` for who does not see the machine's loopback.
DnsConfig behind_loopback(const DnsConfig& own, const std::string& root) {
    DnsConfig found = own;
    for (const char* file : {"/run/systemd/resolve/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf"}) {
        std::erase_if(found.servers, is_loopback);
        if (!found.servers.empty()) return found;
        found = read_dns_config(root + file);
    }
    std::erase_if(found.servers, is_loopback);
    return found.servers.empty() ? own : found;
}

}  // namespace

std::optional<std::string> resolv_conf(const std::optional<DnsConfig>& dns, Loopback loopback,
                                       const std::string& root) {
    const DnsConfig machines = read_dns_config(root + "/etc/resolv.conf");
    const DnsConfig own = loopback == Loopback::Own ? behind_loopback(machines, root) : machines;
    if (!dns && own.servers == machines.servers) return std::nullopt;
    const DnsConfig given = dns.value_or(DnsConfig());
    std::string text;
    for (const std::string& server : given.servers.empty() ? own.servers : given.servers)
        text += "nameserver " + server + "\n";
    const auto& searches = given.searches.empty() ? own.searches : given.searches;
    if (!searches.empty()) text += "search " + join(searches, " ") + "\n";
    const auto& options = given.options.empty() ? own.options : given.options;
    if (!options.empty()) text += "options " + join(options, " ") + "\n";
    return text;
}

}  // namespace drover::sdk
