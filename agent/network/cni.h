// SPDX-License-Identifier: Apache-2.0
// CNI: network configurations and the calls of their plugins, by the specification (1.0.0, as Debian's
// plugins speak it down to 0.3.1): configuration on stdin, CNI_* in the environment, a result or an error as
// JSON on stdout. Blocking.
#pragma once
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "base/result.h"
#include "net/endpoint.h"

#include <nlohmann/json.hpp>

namespace drover::agent::cni {

using Json = nlohmann::json;

// A configuration list as in a .conflist file; a .conf file becomes a list of one.
struct Config {
    std::string version;
    std::vector<std::string> versions;  // where the file offers a choice: Runner::settle_version()
    std::string name;
    std::vector<Json> plugins;

    Json to_json() const;
    static Result<Config> parse(std::string_view text);
};

// The configuration named `name` in a directory (*.conflist, *.conf, *.json, first by file name). NotFound
// says where was looked, and which files could not be read or parsed (one of them may be it).
Result<Config> find_config(const std::string& dir, const std::string& name);

using net::PortMapping;

// What one attachment is called with; the same again to remove it.
struct Attachment {
    std::string container_id;
    std::string netns;  // path; may be gone when it is removed
    std::string interface = "eth0";
    std::map<std::string, std::string> args;
    std::vector<PortMapping> ports;
    int lock_fd = -1;  // inherited by the plugins: held also by those that outlive who called them
};

class Runner {
 public:
    // A plugin that has not ended after `call_ns` is killed, and the call fails.
    Runner(std::vector<std::string> path, int64_t call_ns) : path_(std::move(path)), call_ns_(call_ns) {}
    // ADD through the list; `keep` gets what is known after each plugin, before the next one is called: who
    // dies in between can still remove all of it. When a plugin fails, those before and itself are told to
    // DEL, and the error is its own: `plugin "bridge": failed to ...`.
    using Keep = std::function<Status(const Json& result)>;
    Result<Json> add(const Config& config, const Attachment& attachment, const Keep& keep = nullptr) const;
    // DEL from the last to the first; all are called, the first error is returned. `result` may be null.
    Status remove(const Config& config, const Attachment& attachment, const Json& result) const;
    // Of the versions that the configuration may be used with, the highest that all of its plugins speak.
    Status settle_version(Config& config) const;
    // The plugin's executable in the path; NotFound names the directories.
    Result<std::string> find(const std::string& type) const;

 private:
    Result<Json> call(const char* command, const Config& config, const Json& plugin,
                      const Attachment& attachment, const Json& previous) const;
    const std::vector<std::string> path_;
    const int64_t call_ns_;
};

// What an allocation is told of a result: the first interface inside the namespace and its addresses.
struct Address {
    std::string interface;
    std::string ipv4;
    std::string ipv6;
    std::vector<std::string> dns_servers;
    std::vector<std::string> dns_searches;
    std::vector<std::string> dns_options;
};
Address address_of(const Json& result);

}  // namespace drover::agent::cni
