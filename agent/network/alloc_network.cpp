// SPDX-License-Identifier: Apache-2.0
#include "agent/network/alloc_network.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <thread>

#include "agent/common/failpoint.h"
#include "agent/common/strand.h"
#include "agent/network/bridge_config.h"
#include "agent/network/leases.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/isolation.h"
#include "base/json.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "net/bridge.h"
#include "net/host_ports.h"
#include "net/netns.h"
#include "proto/agent/config.pb.h"
#include "proto/model/model.pb.h"

namespace drover::agent {

using cni::Json;

namespace {

constexpr int kRecordVersion = 1;
constexpr int kAddTries = 3;
constexpr int64_t kCniCallNs = 30 * kSecond;  // iptables may wait for its lock, dhcp for a server
constexpr std::chrono::seconds kFirewallCheckPeriod{30};
constexpr size_t kThreads = 4;
constexpr useconds_t kLockNapUs = 20'000;

std::string host_network_of(const model::TaskGroup& group, const std::string& label) {
    for (const auto& network : group.networks())
        for (const auto* ports : {&network.reserved_ports(), &network.dynamic_ports()})
            for (const auto& port : *ports)
                if (port.label() == label) return port.host_network();
    return "";
}

cni::Attachment attachment_of(const model::Allocation& alloc, const model::TaskGroup& group,
                              const std::string& netns, bool bind_wildcard) {
    cni::Attachment out;
    out.container_id = alloc.id();
    out.netns = netns;
    const auto& args = group.networks(0).cni().args();
    out.args.insert(args.begin(), args.end());
    // An isolated job must not capture the port on the host's loopback or on its other addresses.
    bind_wildcard = bind_wildcard && required_isolation(alloc.isolation()) == Isolation::Privileged;
    for (const auto& port : alloc.allocated_resources().shared().ports()) {
        const auto network = host_network_of(group, port.label());
        const bool everywhere = bind_wildcard && (network.empty() || network == "default");
        const auto value = static_cast<int>(port.value());
        const auto to = static_cast<int>(port.to());
        out.ports.push_back({everywhere ? "" : port.host_ip(), value, to > 0 ? to : value});
    }
    return out;
}

// Records store the addresses of every kind of network as a CNI result.
Json as_cni_result(const net::Addresses& addresses, const std::string& netns) {
    Json ips = Json::array();
    for (const auto& ip : {addresses.ipv4, addresses.ipv6})
        if (!ip.empty()) ips.push_back(Json{{"interface", 0U}, {"address", ip}});
    const Json interface = {{"name", net::kInterface}, {"sandbox", netns}};
    return Json{{"interfaces", Json::array({interface})}, {"ips", ips}};
}

const model::TaskGroup* group_of(const model::Allocation& alloc) {
    for (const auto& group : alloc.job().task_groups())
        if (group.name() == alloc.task_group()) return &group;
    return nullptr;
}

}  // namespace

std::string isolated_mode(const model::TaskGroup& group) {
    if (group.networks_size() == 0) return "";
    const auto& mode = group.networks(0).mode();
    return mode == "bridge" || mode == "none" || starts_with(mode, "cni/") ? mode : "";
}

void AllocNetwork::to_status(model::AllocNetworkStatus& out) const {
    out.set_interface_name(address.interface);
    out.set_address(address.ipv4.empty() ? address.ipv6 : address.ipv4);
    out.set_address_ipv6(address.ipv6);
    if (address.dns_servers.empty() && address.dns_searches.empty() && address.dns_options.empty()) return;
    for (const auto& text : address.dns_servers) out.mutable_dns()->add_servers(text);
    for (const auto& text : address.dns_searches) out.mutable_dns()->add_searches(text);
    for (const auto& text : address.dns_options) out.mutable_dns()->add_options(text);
}

// ---- the record

struct AllocNetworks::Record {
    std::string boot_id;
    std::string mode;
    std::string driver;  // that made the namespace; empty: we did
    bool ready = false;
    std::string netns;
    std::map<std::string, std::string> labels;
    std::string hostname;
    bool builtin = false;  // attached by lib/net; otherwise by CNI, if there is a `config`
    std::optional<cni::Config> config;
    cni::Attachment attachment;
    Json result;
    bool adopted = false;
    std::string result_file;  // see AdoptedNetwork

    Json to_json() const {
        Json ports = Json::array();
        for (const auto& port : attachment.ports)
            ports.push_back(Json::array({port.host_ip, port.host_port, port.container_port}));
        return Json{{"version", kRecordVersion},
                    {"boot_id", boot_id},
                    {"mode", mode},
                    {"driver", driver},
                    {"ready", ready},
                    {"netns", netns},
                    {"labels", labels},
                    {"hostname", hostname},
                    {"builtin", builtin},
                    {"config", config ? config->to_json() : Json()},
                    {"container_id", attachment.container_id},
                    {"args", attachment.args},
                    {"ports", ports},
                    {"adopted", adopted},
                    {"result_file", result_file},
                    {"result", result}};
    }
    static Result<Record> from_json(const std::string& path, const std::string& text) {
        try {
            const auto json = parse_json_or_throw(text);
            if (json.at("version").get<int>() != kRecordVersion)
                return make_error(Code::DataLoss, "{}: unknown version {}", path,
                                  dump_json_or_throw(json.at("version")));
            Record record;
            record.boot_id = json.at("boot_id").get<std::string>();
            record.mode = json.at("mode").get<std::string>();
            record.driver = json.at("driver").get<std::string>();
            record.ready = json.at("ready").get<bool>();
            record.netns = json.at("netns").get<std::string>();
            record.labels = json.at("labels").get<std::map<std::string, std::string>>();
            record.hostname = json.at("hostname").get<std::string>();
            record.builtin = json.value("builtin", false);
            if (!json.at("config").is_null()) {
                DROVER_TRY(record.config, cni::Config::parse(dump_json_or_throw(json.at("config"))));
            }
            record.attachment.container_id = json.at("container_id").get<std::string>();
            record.attachment.netns = record.netns;
            record.attachment.args = json.at("args").get<std::map<std::string, std::string>>();
            for (const auto& port : json.at("ports"))
                record.attachment.ports.push_back(
                    {port.at(0).get<std::string>(), port.at(1).get<int>(), port.at(2).get<int>()});
            record.result = json.at("result");
            record.adopted = json.value("adopted", false);
            record.result_file = json.value("result_file", "");
            return record;
        } catch (const Json::exception& error) {
            return make_error(Code::DataLoss, "{}: {}", path, error.what());
        }
    }
    AllocNetwork network() const {
        AllocNetwork out;
        out.isolation.mode = sdk::NetworkMode::Group;
        out.isolation.path = netns;
        out.isolation.labels = labels;
        out.address = cni::address_of(result);
        out.driver = driver;
        const auto& ip = out.address.ipv4.empty() ? out.address.ipv6 : out.address.ipv4;
        if (!ip.empty()) out.isolation.hosts = sdk::HostsConfig{name_inside(), ip};
        return out;
    }
    // A namespace that is a docker container's has the name of that: what was asked for, or the start of its id.
    std::string name_inside() const {
        constexpr size_t kDockerNameChars = 12;
        if (const auto said = labels.find("docker_sandbox_hostname"); said != labels.end()) return said->second;
        const auto container = labels.find("docker_sandbox_container_id");
        return container == labels.end() ? hostname : container->second.substr(0, kDockerNameChars);
    }
};

AllocNetworks::AllocNetworks(const agentconfig::Client& client, std::string boot_id)
    : client_(client),
      state_dir_(client.state_dir() + "/netns"),
      boot_id_(std::move(boot_id)),
      runner_(split(client.cni_path(), ':'), kCniCallNs),
      pool_(std::make_unique<boost::asio::thread_pool>(kThreads)) {
    // Records that an agent was writing when it was killed.
    for (const auto& name : list_dir(state_dir_).value_or(std::vector<std::string>()))
        if (name.find(".json.tmp.") != std::string::npos) ::unlink(join_path(state_dir_, name).c_str());
    if (all().empty()) return;
    if (const auto mirrored = mirror_leases(client.bridge_network_name()); !mirrored)
        log::warn("client.network", "cannot share the bridge's address leases",
                  {{"error", mirrored.error().message()}});
}

AllocNetworks::~AllocNetworks() { join(); }

void AllocNetworks::join() { pool_->join(); }

void AllocNetworks::post(std::function<void()> work) const {
    run_on(*pool_, std::move(work));
}

std::string AllocNetworks::record_path(const std::string& alloc_id) const {
    return join_path(state_dir_, alloc_id + ".json");
}
std::string AllocNetworks::netns_path(const std::string& alloc_id) const {
    return join_path(state_dir_, alloc_id);
}

std::string AllocNetworks::lock_path(const std::string& alloc_id) const {
    return join_path(state_dir_, alloc_id + ".lock");
}

AllocNetworks::Lock::~Lock() {
    if (file) ::flock(file.get(), LOCK_UN);
}

// A plugin that an agent called before it ended may still be at work: it holds this lock, and what it makes must not
// come after what was meant to remove it. Whoever holds it for longer than a call may take was left running by a
// plugin, and ends with the network.
Result<AllocNetworks::Lock> AllocNetworks::lock(const std::string& alloc_id) const {
    const auto path = lock_path(alloc_id);
    UniqueFd file(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
    if (!file) return Error::from_errno(path);
    for (const auto deadline = mono_now() + kCniCallNs; ::flock(file.get(), LOCK_EX | LOCK_NB) != 0;) {
        if (errno != EWOULDBLOCK && errno != EINTR) return Error::from_errno(path);
        if (mono_now() > deadline) {
            log::warn("client.network",
                      "a CNI plugin process from before the agent's restart is still running",
                      {{"alloc_id", alloc_id}});
            break;
        }
        ::usleep(kLockNapUs);
    }
    return Lock(std::move(file));
}

Result<AllocNetworks::Record> AllocNetworks::read(const std::string& alloc_id) const {
    const auto path = record_path(alloc_id);
    DROVER_TRY(const auto text, read_file(path, 4u << 20));
    return Record::from_json(path, text);
}

Status AllocNetworks::write(const std::string& alloc_id, const Record& record) const {
    return write_file_durable(record_path(alloc_id), dump_json_or_throw(record.to_json()));
}

bool AllocNetworks::known(const std::string& alloc_id) const {
    return path_exists(record_path(alloc_id)) || path_exists(netns_path(alloc_id));
}

std::vector<std::string> AllocNetworks::all() const {
    std::vector<std::string> out;
    auto names = list_dir(state_dir_);
    if (!names) return out;
    for (auto& name : *names)
        if (ends_with(name, ".json")) out.push_back(name.substr(0, name.size() - 5));
    return out;
}

std::optional<AllocNetwork> AllocNetworks::find(const std::string& alloc_id) const {
    auto record = read(alloc_id);
    if (!record || !record->ready || record->boot_id != boot_id_) return std::nullopt;
    if (!record->netns.empty() && !net::is_netns(record->netns)) return std::nullopt;
    return record->network();
}

std::optional<AllocNetwork> AllocNetworks::made_by_driver(const std::string& alloc_id) const {
    auto record = read(alloc_id);
    if (!record || record->driver.empty()) return std::nullopt;
    return record->network();
}

// ---- making

Result<std::optional<cni::Config>> AllocNetworks::config_for(const std::string& mode) const {
    if (!starts_with(mode, "cni/")) return std::optional<cni::Config>();
    DROVER_TRY(auto config, cni::find_config(client_.cni_config_dir(), mode.substr(4)));
    return std::optional(std::move(config));
}

bool AllocNetworks::forwards(int64_t port) const {
    for (const auto& id : all())
        if (const auto record = read(id))
            for (const auto& mapping : record->attachment.ports)
                if (mapping.host_port == port) return true;
    return false;
}

// This agent's own rules do not count: the scheduler reuses a port only when its allocation is ending.
Status AllocNetworks::check_ports_free(const model::Allocation& alloc) const {
    const auto& ports = alloc.allocated_resources().shared().ports();
    std::vector<net::PortMapping> wanted;
    for (const auto& port : ports) wanted.push_back({port.host_ip(), static_cast<int>(port.value()), 0});
    DROVER_TRY(const auto used, net::find_port_conflicts(wanted));
    for (const auto& port : ports)
        for (const auto& other : used)
            if (other.port == port.value() && !forwards(other.port))
                return make_error(Code::AlreadyExists,
                                  "port {:?}: host port {} is in use by {}; free it, or exclude it with the "
                                  "client's reserved.reserved_ports or min_dynamic_port and max_dynamic_port",
                                  port.label(), port.value(), other.user);
    return {};
}

Status AllocNetworks::adopt(const model::Allocation& alloc, const AdoptedNetwork& network) const {
    const auto& group = *group_of(alloc);
    Record record;
    record.boot_id = boot_id_;
    record.mode = isolated_mode(group);
    record.driver = network.driver;
    record.ready = record.adopted = true;
    record.netns = network.isolation.path;
    record.labels = network.isolation.labels;
    record.hostname = short_id(alloc.id());
    record.config = network.config;
    record.attachment =
        attachment_of(alloc, group, record.netns, client_.bind_wildcard_default_host_network());
    record.attachment.args = network.args;
    record.result = network.result;
    record.result_file = network.result_file;
    DROVER_CHECK(make_dirs(state_dir_, 0700));
    return write(alloc.id(), record);
}

bool AllocNetworks::is_adopted(const std::string& alloc_id) const {
    const auto record = read(alloc_id);
    return record && record->adopted;
}

Status AllocNetworks::intend(const model::Allocation& alloc, const std::string& driver) const {
    const auto* group = group_of(alloc);
    DROVER_ASSERT(group != nullptr);
    Record record;
    record.boot_id = boot_id_;
    record.mode = isolated_mode(*group);
    record.driver = driver;
    record.netns = driver.empty() ? netns_path(alloc.id()) : "";
    record.hostname = group->networks(0).hostname().empty() ? std::string(short_id(alloc.id()))
                                                            : group->networks(0).hostname();
    record.builtin = record.mode == "bridge";
    if (record.builtin) {
        DROVER_CHECK(net::validate(bridge_of(client_)));
        DROVER_CHECK(check_ports_free(alloc));
    }
    DROVER_TRY(record.config, config_for(record.mode));
    if (record.config) {
        for (const auto& plugin : record.config->plugins)
            DROVER_CHECK(runner_.find(plugin.at("type").get<std::string>()));
        DROVER_CHECK(runner_.settle_version(*record.config));
        const auto is_portmap = [](const Json& plugin) { return plugin.at("type") == "portmap"; };
        if (std::ranges::any_of(record.config->plugins, is_portmap)) DROVER_CHECK(check_ports_free(alloc));
    }
    record.attachment =
        attachment_of(alloc, *group, record.netns, client_.bind_wildcard_default_host_network());
    DROVER_CHECK(make_dirs(state_dir_, 0700));
    return write(alloc.id(), record);
}

Result<AllocNetwork> AllocNetworks::set_up(const model::Allocation& alloc,
                                           std::optional<sdk::NetworkIsolation> made) const {
    DROVER_TRY(auto record, read(alloc.id()));
    DROVER_TRY(const auto held, lock(alloc.id()));
    record.attachment.lock_fd = held.file.get();
    if (made) {
        record.netns = made->path;
        record.labels = made->labels;
        if (made->path.empty()) {  // no namespace to attach: the driver provides the network itself
            record.builtin = false;
            record.config.reset();
        }
        DROVER_CHECK(write(alloc.id(), record));
    } else {
        DROVER_CHECK(net::make_netns(record.netns));
    }
    failpoint("netns_made");
    record.attachment.netns = record.netns;
    const bool restricted = required_isolation(alloc.isolation()) == Isolation::Restricted;
    if (restricted) DROVER_CHECK(open_network_to_all_users(record.netns));
    if (record.builtin) {
        const net::Endpoint endpoint{
            restricted ? tenant_bridge_of(client_, alloc.namespace_()) : bridge_of(client_), alloc.id(), "",
            record.attachment.ports, static_cast<int>(client_.bridge_network_mtu())};
        const auto what =
            fmt::format("failed to configure networking for alloc: bridge {:?}", endpoint.bridge.name);
        DROVER_CHECK(mirror_leases(endpoint.bridge.name));
        DROVER_TRY(const auto addresses, net::attach(endpoint, record.netns).context(what));
        DROVER_CHECK(mirror_leases(endpoint.bridge.name));
        record.result = as_cni_result(addresses, record.netns);
        for (const auto& server : client_.bridge_network_dns())
            record.result["dns"]["nameservers"].push_back(server);
        if (!endpoint.bridge.resolver.empty())
            record.result["dns"]["nameservers"].push_back(net::kResolverAddress);
    } else if (record.config) {
        const auto add = [&] {
            return runner_.add(*record.config, record.attachment, [&](const Json& known) {
                record.result = known;
                return write(alloc.id(), record);
            });
        };
        auto result = add();
        // A lease or a lock may be late; a plugin that hangs would hang again.
        for (int again = 1; !result && result.error().code() != Code::DeadlineExceeded && again < kAddTries; ++again) {
            log::warn("client.network", "CNI failed, trying again",
                      {{"alloc_id", alloc.id()}, {"error", result.error().message()}});
            std::this_thread::sleep_for(std::chrono::seconds(1));
            result = add();
        }
        if (!result)
            return std::move(result).error().context(fmt::format(
                "failed to configure networking for alloc: CNI network {:?}", record.config->name));
        record.result = std::move(*result);
    }
    failpoint("network_made");
    record.ready = true;
    DROVER_CHECK(write(alloc.id(), record));
    failpoint("network_stored");
    return record.network();
}

void AllocNetworks::watch_firewall(boost::asio::io_context& io,
                                   const std::function<void(const Status&)>& repaired) const {
    post([this, &io, repaired] {
        repaired(net::repair_firewall());
        const auto timer = std::make_shared<boost::asio::steady_timer>(io, kFirewallCheckPeriod);
        timer->async_wait(
            [this, &io, timer, repaired](const boost::system::error_code&) { watch_firewall(io, repaired); });
    });
}

// ---- the end

Status AllocNetworks::detach(const std::string& alloc_id) const {
    auto record = read(alloc_id);
    if (!record) {
        // Not readable (a record is never half written): what can be removed by name is.
        if (record.error().code() == Code::NotFound) return {};
        log::error("client.network", "cannot read a network record", {{"error", record.error().message()}});
        return net::detach(alloc_id);
    }
    if (!record->builtin && !record->config) return {};
    // After a reboot the namespace is gone, but not what plugins keep on disk: leased addresses. Plugins
    // know an empty path; one that is no namespace is an error to some.
    if (!net::is_netns(record->netns)) record->attachment.netns.clear();
    DROVER_TRY(const auto held, lock(alloc_id));
    record->attachment.lock_fd = held.file.get();
    if (record->builtin) {
        DROVER_CHECK(net::detach(alloc_id));
    } else {
        if (record->mode == "bridge")
            DROVER_CHECK(remove_cni_bridge_rules(*record->config, record->result, alloc_id));
        DROVER_CHECK(runner_.remove(*record->config, record->attachment, record->result));
    }
    if (record->mode == "bridge") DROVER_CHECK(mirror_leases(client_.bridge_network_name()));
    failpoint("network_deleted");
    record->ready = false;
    record->builtin = false;
    record->config.reset();
    return write(alloc_id, *record);
}

Status AllocNetworks::remove(const std::string& alloc_id) const {
    if (!known(alloc_id)) return {};
    DROVER_CHECK(detach(alloc_id));
    if (const auto record = read(alloc_id); record && record->adopted) {
        if (record->driver.empty()) DROVER_CHECK(net::remove_netns(record->netns));
        if (!record->result_file.empty()) DROVER_CHECK(remove_tree(record->result_file));
    }
    DROVER_CHECK(net::remove_netns(netns_path(alloc_id)));
    for (const auto& path : {lock_path(alloc_id), record_path(alloc_id)})
        if (::unlink(path.c_str()) != 0 && errno != ENOENT) return Error::from_errno(path);
    return {};
}

}  // namespace drover::agent
