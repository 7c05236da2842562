// SPDX-License-Identifier: Apache-2.0
#include "drover/resolv_conf.h"

#include "base/files.h"
#include "base/strings.h"

namespace drover::sdk {
namespace {

struct ResolverFile {
    DnsConfig dns;
    bool has_domain_line = false;  // the search list comes from `domain`, not from `search`
    std::string sortlist;
};

ResolverFile read_resolver_file(const std::string& path) {
    ResolverFile file;
    for (const std::string& line : split(read_file(path, 1 << 20).value_or(""), '\n')) {
        std::vector<std::string> words;
        for (const std::string& word : split(replace_all(trim(line), "\t", " "), ' '))
            if (!word.empty()) words.push_back(word);
        if (words.size() < 2) continue;
        const std::vector<std::string> values(words.begin() + 1, words.end());
        if (words[0] == "nameserver") file.dns.servers.push_back(values[0]);
        if (words[0] == "options")
            file.dns.options.insert(file.dns.options.end(), values.begin(), values.end());
        if (words[0] == "sortlist") file.sortlist = join(words, " ") + "\n";
        if (words[0] == "search" || words[0] == "domain") {  // the last of these lines counts
            file.dns.searches = values;
            file.has_domain_line = words[0] == "domain";
        }
    }
    return file;
}

// Also returns the file that has the servers, since it has the search domains that go with them.
HostResolvers find_resolvers(const std::string& root, ResolverFile& source) {
    HostResolvers found;
    source = read_resolver_file(root + "/etc/resolv.conf");
    for (const char* path : {"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf",
                             "/run/NetworkManager/no-stub-resolv.conf"}) {
        const ResolverFile file = read_resolver_file(root + path);
        std::string loopback;
        for (const std::string& server : file.dns.servers) {
            if (server.starts_with("127.")) {
                // systemd-resolved's stub accepts packets only from the loopback interface.
                if (loopback.empty() && server != "127.0.0.53") loopback = server;
            } else if (server.find(':') == std::string::npos) {
                found.ipv4.push_back(server);
            } else if (server != "::1" && !to_lower(server).starts_with("fe80:")) {
                found.ipv6.push_back(server);
            }
        }
        if (found.loopback.empty()) found.loopback = loopback;
        if (found.ipv4.empty() && found.ipv6.empty()) {
            found.only_loopback = !found.loopback.empty();
            continue;
        }
        if (!found.only_loopback) source = file;
        break;
    }
    return found;
}

}  // namespace

HostResolvers host_resolvers(const std::string& root) {
    ResolverFile unused;
    return find_resolvers(root, unused);
}

std::optional<std::string> resolv_conf(const std::optional<DnsConfig>& dns, Loopback loopback,
                                       const std::string& root) {
    ResolverFile host = read_resolver_file(root + "/etc/resolv.conf");
    const auto machines = host.dns.servers;
    const auto reachable = loopback == Loopback::Own ? find_resolvers(root, host).ipv4 : machines;
    if (!dns && reachable == machines) return std::nullopt;
    const DnsConfig given = dns.value_or(DnsConfig());
    std::string text;
    for (const std::string& server : given.servers.empty() ? reachable : given.servers)
        text += "nameserver " + server + "\n";
    const auto& searches = given.searches.empty() ? host.dns.searches : given.searches;
    const bool domain = given.searches.empty() && host.has_domain_line;
    if (!searches.empty()) text += (domain ? "domain " : "search ") + join(searches, " ") + "\n";
    const auto& options = given.options.empty() ? host.dns.options : given.options;
    if (!options.empty()) text += "options " + join(options, " ") + "\n";
    return text + host.sortlist;
}

}  // namespace drover::sdk
