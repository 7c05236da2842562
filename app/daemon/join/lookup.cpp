// SPDX-License-Identifier: Apache-2.0
#include "daemon/join/lookup.h"

#include <csignal>
#include <filesystem>

#include "agent/integrations/consul/client.h"
#include "base/clock.h"
#include "base/host_port.h"
#include "base/json.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "cloud/discover.h"
#include "daemon/join/plan.h"
#include "http/url.h"

namespace drover::daemon {
namespace {

constexpr int64_t kExecQueryTimeoutNs = 2 * kMinute;
constexpr size_t kExecErrorBytesMax = 500;
constexpr size_t kConsulDatacentersMax = 25;

Result<std::string> locate_program(const std::string& name) {
    std::error_code ignored;  // run_command() reports an unusable path
    if (name.find('/') != std::string::npos) return std::filesystem::absolute(name, ignored).string();
    if (auto found = find_program(name)) return std::move(*found);
    return make_error(Code::NotFound, "the program is not in PATH ({})", search_path());
}

Result<std::vector<std::string>> run_exec_query(std::vector<std::string> argv, http::Canceller& canceller) {
    DROVER_TRY(argv[0], locate_program(argv[0]));
    const CommandOptions options{.timeout_ns = kExecQueryTimeoutNs,
                                 .death_signal = SIGKILL,
                                 .given_up = [&canceller] { return canceller.cancelled(); }};
    DROVER_TRY(const auto ran, run_command(argv, options));
    if (ran.exit_code != 0)
        return make_error(Code::Unavailable, "exit code {}: {}", ran.exit_code,
                          valid_utf8(std::string(trim(ran.error_output).substr(0, kExecErrorBytesMax))));
    // Tools such as jq print strings in quotes.
    auto addresses = split_words(replace_all(ran.output, "\"", " "));
    if (addresses.empty()) return Error(Code::NotFound, "the program printed no address");
    return addresses;
}

Result<nlohmann::json> get_consul_list(const agent::ConsulClient& consul, const std::string& path,
                                       const std::shared_ptr<http::Canceller>& canceller) {
    boost::asio::io_context io(1);
    auto work = boost::asio::make_work_guard(io);
    Result<http::Response> response = Error(Code::Cancelled, "the request was cancelled");
    consul.call(boost::asio::make_strand(io), {.path = path, .canceller = canceller},
                [&](Result<http::Response> received) {
                    response = std::move(received);
                    work.reset();
                });
    io.run();
    if (!response) return std::move(response).error();
    auto list = try_parse_json(response->body);
    if (!list.is_array())
        return make_error(Code::Unavailable, "{}{} returned status {} and no JSON list; check consul.address",
                          consul.address(), path, response->status);
    return list;
}

}  // namespace

Result<std::vector<std::string>> lookup_query(const std::string& query, http::Canceller& canceller) {
    if (is_exec_query(query)) {
        DROVER_TRY(const auto argv, parse_exec_query(query));
        return run_exec_query(argv, canceller).context("exec=" + argv[0]);  // the arguments may be secret
    }
    DROVER_TRY(const auto parsed, cloud::parse_discover_query(query));
    DROVER_TRY(auto addresses, cloud::discover(parsed, canceller));
    if (addresses.empty())
        return make_error(Code::NotFound, "no instance matches {}", cloud::redact_discover_query(query));
    return addresses;
}

Result<std::vector<std::string>> consul_datacenters(const agent::ConsulClient& consul,
                                                    const std::shared_ptr<http::Canceller>& canceller) {
    DROVER_TRY(const auto list, get_consul_list(consul, "/v1/catalog/datacenters", canceller));
    std::vector<std::string> names;
    for (const auto& name : list)  // sorted by round-trip time
        if (name.is_string() && names.size() < kConsulDatacentersMax)
            names.push_back(name.get<std::string>());
    if (names.empty()) names.emplace_back();  // selects the local datacenter
    return names;
}

Result<std::vector<std::string>> lookup_consul(const agent::ConsulClient& consul,
                                               const std::string& datacenter, std::string_view tag,
                                               const std::shared_ptr<http::Canceller>& canceller) {
    const auto& configured = consul.block().server_service_name();
    const std::string service = configured.empty() ? "nomad" : configured;
    const auto path = fmt::format("/v1/catalog/service/{}?stale&tag={}&dc={}", http::escape_segment(service),
                                  tag, http::escape_segment(datacenter));
    DROVER_TRY(const auto list, get_consul_list(consul, path, canceller));
    std::vector<std::string> addresses;
    try {
        for (const auto& instance : list) {
            auto host = instance.value("ServiceAddress", "");
            if (host.empty()) host = instance.at("Address").get<std::string>();
            addresses.push_back(join_host_port(host, instance.at("ServicePort").get<int64_t>()));
        }
    } catch (const nlohmann::json::exception& error) {
        return make_error(Code::Unavailable, "invalid response to {}: {}", path, error.what());
    }
    if (addresses.empty())
        return make_error(
            Code::NotFound,
            "datacenter {:?} has no service {:?} with the tag {}; the servers need a consul block, "
            "and this agent's Consul token must be able to read the service and its nodes",
            datacenter, service, tag);
    return addresses;
}

}  // namespace drover::daemon
