// SPDX-License-Identifier: Apache-2.0
// node status: the list of nodes, or all about one.
#include "base/clock.h"
#include "base/strings.h"
#include "base/version.h"
#include "cli/framework/resolver.h"
#include "cli/framework/verb_flags.h"
#include "cli/node/node_self.h"
#include "cli/output/format.h"
#include "cli/output/hardware_text.h"
#include "cli/output/show.h"
#include "cli/plugin/plugin_verbs.h"
#include "model/node_conditions.h"
#include "model/resources.h"
#include "model/status.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/health.pb.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr uint64_t kMiB = 1u << 20;

std::string mib(int64_t value) {
    return format_bytes(static_cast<uint64_t>(std::max<int64_t>(value, 0)) * kMiB);
}

std::string maintenance_text(const model::Maintenance& maintenance) {
    const auto end = maintenance.end_at() == 0 ? "" : " until " + format_time(maintenance.end_at());
    return (maintenance.has_drain_spec() ? "from " : "since ") + format_time(maintenance.start_at()) + end;
}

class NodeView {
 public:
    NodeView(Invocation& in, api::Client& client) : in_(in), client_(client), extras_(client_for_extras(client)) {}
    int list();
    int show(const std::string& id);

 private:
    void title(std::string_view text) { in_.io.line("\n" + in_.io.bold(text)); }
    std::string drain() const;
    void show_basics();
    void show_volumes_and_networks();
    void show_drivers();
    void show_plugins();
    void show_events();
    void show_resources();
    void show_host();
    void show_allocs();
    void show_map(std::string_view name, const google::protobuf::Map<std::string, std::string>& map);

    Invocation& in_;
    api::Client& client_;
    api::Client extras_;
    const size_t length_ = id_length(in_);
    const bool verbose_ = length_ == kFullId;
    model::Node node_;
    std::vector<model::Allocation> allocs_;
    std::string csi_volumes_;  // the ids of those that are attached
    model::HostStats host_;
    bool have_host_ = false;
};

int NodeView::list() {
    auto query = page_query(in_);
    if (in_.on("os")) query.emplace_back("os", "true");
    auto reply = client_.get("/v1/nodes", query);
    if (!reply) return fail(in_, "Error querying node status: {}", reply.error());
    if (wants_data(in_)) return print_data(in_, reply->body);
    auto nodes = read_list<model::NodeListStub>(reply->body);
    if (!nodes) return fail(in_, "Error querying node status: {}", nodes.error());
    if (nodes->empty()) return in_.io.line("No nodes registered"), kExitOk;
    if (in_.on("quiet")) {
        for (const auto& node : *nodes) in_.io.line(node.id());
        return kExitOk;
    }
    std::vector<Row> rows = {{"ID", "Node Pool", "DC", "Name", "Class"}};
    if (in_.on("os")) rows[0].push_back("OS");
    if (verbose_) rows[0].insert(rows[0].end(), {"Address", "Version"});
    rows[0].insert(rows[0].end(), {"Drain", "Eligibility", "Status"});
    if (in_.on("allocs")) rows[0].push_back("Running Allocs");
    const bool any_maintenance = std::ranges::any_of(*nodes, &model::NodeListStub::has_maintenance);
    if (any_maintenance) rows[0].push_back("Maintenance");
    for (const auto& node : *nodes) {
        Row row = {limit_id(node.id(), length_), node.node_pool(), node.datacenter(), node.name(),
                   node.node_class()};
        auto os = node.attributes().find("os.name");
        if (in_.on("os")) row.push_back(os == node.attributes().end() ? "" : os->second);
        if (verbose_) row.insert(row.end(), {node.address(), node.version()});
        row.insert(row.end(), {true_or_false(node.drain()), node.scheduling_eligibility(), node.status()});
        if (in_.on("allocs")) {
            auto allocs =
                get_list<model::Allocation>(client_, fmt::format("/v1/node/{}/allocations", node.id()));
            if (!allocs) return fail(in_, "Error querying node allocations: {}", allocs.error());
            row.push_back(std::to_string(std::count_if(allocs->begin(), allocs->end(), [](const auto& a) {
                return a.client_status() == model::kAllocClientRunning;
            })));
        }
        if (any_maintenance)
            row.push_back(node.has_maintenance() ? maintenance_text(node.maintenance()) : "-");
        rows.push_back(std::move(row));
    }
    in_.io.line(table(rows));
    std::set<std::string> notes;  // not a column, since scripts read the table
    for (const auto& node : *nodes)
        for (const auto& condition : model::conditions_of(node))
            if (const auto& rule = condition.rule(); node.status() == "ready") {
                const bool closes = rule.withheld == model::Withheld::Everything;
                if (closes || rule.critical)
                    notes.insert(fmt::format("Node {} {}{}; see drover health", node.name(), rule.clause,
                                             closes ? ", and takes no new work" : ""));
            }
    for (const auto& note : notes) in_.io.error_line(note);
    show_next_page(in_, *reply);
    ui_hint(in_, client_, "View and manage Nomad clients", "/ui/clients");
    return kExitOk;
}

std::string NodeView::drain() const {
    if (!node_.has_drain_strategy()) return "false";
    const auto& strategy = node_.drain_strategy();
    auto deadline = strategy.deadline() < 0          ? "force drain"
                    : strategy.force_deadline() == 0 ? "no deadline"
                                                     : format_time(strategy.force_deadline()) + " deadline";
    return fmt::format("true; {}{}", deadline, strategy.ignore_system_jobs() ? "; ignoring system jobs" : "");
}

void NodeView::show_basics() {
    auto names = [](const auto& map) {
        std::set<std::string> sorted;
        for (const auto& [name, value] : map) sorted.insert(name);
        return join({sorted.begin(), sorted.end()}, ",");
    };
    KeyValues pairs = {{"ID", node_.id()},
                       {"Name", node_.name()},
                       {"Node Pool", node_.node_pool()},
                       {"Class", node_.node_class()},
                       {"DC", node_.datacenter()},
                       {"Drain", drain()},
                       {"Eligibility", node_.scheduling_eligibility()},
                       {"Status", node_.status()},
                       {"CSI Controllers", names(node_.csi_controller_plugins())},
                       {"CSI Drivers", names(node_.csi_node_plugins())}};
    if (node_.has_maintenance()) pairs.emplace_back("Maintenance", maintenance_text(node_.maintenance()));
    if (auto attributes = node_.attributes(); attributes.contains("drover.version"))
        pairs.emplace_back(
            "Drover", version_with_revision(attributes["drover.version"], attributes["drover.revision"]));
    if (have_host_)
        pairs.emplace_back("Uptime", format_duration(static_cast<int64_t>(host_.uptime()) * kSecond));
    if (!verbose_) {
        pairs.emplace_back("Host Volumes", names(node_.host_volumes()));
        pairs.emplace_back("Host Networks", names(node_.host_networks()));
        pairs.emplace_back("CSI Volumes", csi_volumes_);
        std::set<std::string> drivers;
        for (const auto& [name, info] : node_.drivers())
            if (info.detected()) drivers.insert(info.healthy() ? name : name + " (unhealthy)");
        pairs.emplace_back("Driver Status", join({drivers.begin(), drivers.end()}, ","));
    }
    in_.io.line(key_values(pairs));
}

void NodeView::show_volumes_and_networks() {
    auto show = [this](std::string_view name, Row head, const std::map<std::string, Row>& sorted) {
        if (sorted.empty()) return;
        std::vector<Row> rows = {std::move(head)};
        for (const auto& [key, row] : sorted) rows.push_back(row);
        title(name);
        in_.io.line(table(rows));
    };
    std::map<std::string, Row> conditions, volumes, networks;
    for (auto& condition : model::conditions_of(node_)) {
        for (const auto& [name, info] : node_.host_volumes())
            if (!info.id().empty() && info.id() == condition.subject) condition.subject = name;
        const auto description = model::describe(condition);
        conditions[condition.rule().name + description] = {condition.rule().name, description};
    }
    show("Conditions", {"Condition", "Description"}, conditions);
    if (!verbose_) return;
    for (const auto& [name, info] : node_.host_volumes())
        volumes[name] = {name, true_or_false(info.read_only()), info.path()};
    for (const auto& [name, info] : node_.host_networks())
        networks[name] = {name, info.cidr(), info.interface(), info.reserved_ports()};
    show("Host Volumes", {"Name", "ReadOnly", "Source"}, volumes);
    show("Host Networks", {"Name", "CIDR", "Interface", "ReservedPorts"}, networks);
}

void NodeView::show_drivers() {
    if (!verbose_) return;
    std::map<std::string, model::DriverInfo> drivers(node_.drivers().begin(), node_.drivers().end());
    std::vector<Row> rows = {{"Driver", "Detected", "Healthy", "Message", "Time"}};
    for (const auto& [name, info] : drivers)
        rows.push_back({name, true_or_false(info.detected()), true_or_false(info.healthy()), info.health_description(),
                        format_time(info.update_time())});
    title("Drivers");
    in_.io.line(table(rows));
}

// Of a node whose agent cannot be asked there is nothing to say.
void NodeView::show_plugins() {
    if (!verbose_) return;
    auto reply = client_.get("/v1/plugins", {{"node_id", node_.id()}});
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!value) return;
    const auto& list = field(*value, "Plugins").list_value().values();
    if (list.empty()) return;
    title("Plugins");
    in_.io.line(plugins_table({list.begin(), list.end()}, true, in_.io.clock()));
}

void NodeView::show_events() {
    std::vector<Row> rows = {{"Time", "Subsystem", "Message"}};
    if (verbose_) rows[0].push_back("Details");
    for (int i = node_.events_size() - 1; i >= 0; --i) {
        const auto& event = node_.events(i);
        Row row = {format_time(event.timestamp()), event.subsystem(), event.message()};
        std::map<std::string, std::string> details(event.details().begin(), event.details().end());
        if (auto driver = details.find("driver"); driver != details.end())
            row[1] = fmt::format("Driver: {}", driver->second);
        std::string text;
        for (const auto& [key, value] : details)
            text += fmt::format("{}{}: {}", text.empty() ? "" : ", ", key, value);
        if (verbose_) row.push_back(text);
        rows.push_back(std::move(row));
    }
    title("Node Events");
    in_.io.line(table(rows));
}

void NodeView::show_resources() {
    auto total = model::available(node_);
    model::Comparable used;
    int count = 0;
    for (const auto& alloc : allocs_) {
        if (alloc.client_status() != model::kAllocClientRunning) continue;
        used.add(model::comparable(alloc));
        ++count;
    }
    title("Allocated Resources");
    in_.io.line(
        table({{"CPU", "Memory", "Disk", "Alloc Count"},
               {fmt::format("{}/{} MHz", used.cpu, total.cpu),
                fmt::format("{}/{}", mib(used.memory_mb), mib(total.memory_mb)),
                fmt::format("{}/{}", mib(used.disk_mb), mib(total.disk_mb)), std::to_string(count)}}));
    if (cluster::ACLCapabilitiesResponse granted;
        in_.io.out_is_terminal && extras_.get_message("/v1/acl/capabilities", granted) &&
        granted.acl_enabled() && !std::ranges::contains(granted.cluster_wide(), "management"))
        in_.io.line("These figures omit the namespaces that your token may not read.");
}

void NodeView::show_host() {
    if (!have_host_) return;
    double ticks = 0;
    uint64_t memory = 0;
    for (const auto& alloc : allocs_) {
        if (alloc.client_status() != model::kAllocClientRunning) continue;
        model::AllocResourceUsage usage;
        auto got = extras_.get_message(fmt::format("/v1/client/allocation/{}/stats", alloc.id()), usage);
        if (!got) continue;  // it may just have ended
        ticks += usage.resource_usage().cpu_stats().total_ticks();
        const auto& stats = usage.resource_usage().memory_stats();
        memory += stats.usage() > 0 ? stats.usage() : stats.rss();
    }
    auto total = model::available(node_);
    title("Allocation Resource Utilization");
    in_.io.line(table({{"CPU", "Memory"},
                       {fmt::format("{:.0f}/{} MHz", ticks, total.cpu),
                        fmt::format("{}/{}", format_bytes(memory), mib(total.memory_mb))}}));
    title("Host Resource Utilization");
    const auto& disk = host_.alloc_dir_stats();
    in_.io.line(table(
        {{"CPU", "Memory", "Disk"},
         {fmt::format("{:.0f}/{} MHz", host_.cpu_ticks_consumed(), node_.node_resources().cpu().cpu_shares()),
          fmt::format("{}/{}", format_bytes(host_.memory().used()), format_bytes(host_.memory().total())),
          fmt::format("{}/{}", format_bytes(disk.used()), format_bytes(disk.size()))}}));
    if (auto devices = devices_table(host_.device_stats(), node_.node_resources().devices());
        !devices.empty()) {
        title("Device Resource Utilization");
        in_.io.line(devices + gpu_utilization_text(host_.device_stats()));
    }
    if (!in_.on("stats")) return;
    title("CPU Stats");
    for (int i = 0; i < host_.cpu_size(); ++i) {
        const auto& cpu = host_.cpu(i);
        if (i > 0) in_.io.line("");
        in_.io.line(key_values({{"CPU", cpu.cpu()},
                                {"User", fmt::format("{:.2f}%", cpu.user())},
                                {"System", fmt::format("{:.2f}%", cpu.system())},
                                {"Idle", fmt::format("{:.2f}%", cpu.idle())}}));
    }
    title("Memory Stats");
    in_.io.line(key_values({{"Total", format_bytes(host_.memory().total())},
                            {"Available", format_bytes(host_.memory().available())},
                            {"Used", format_bytes(host_.memory().used())},
                            {"Free", format_bytes(host_.memory().free())}}));
    title("Disk Stats");
    for (int i = 0; i < host_.disk_stats_size(); ++i) {
        const auto& stats = host_.disk_stats(i);
        if (i > 0) in_.io.line("");
        in_.io.line(key_values({{"Device", stats.device()},
                                {"MountPoint", stats.mountpoint()},
                                {"Size", format_bytes(stats.size())},
                                {"Used", format_bytes(stats.used())},
                                {"Available", format_bytes(stats.available())},
                                {"Used Percent", fmt::format("{:.2f}%", stats.used_percent())},
                                {"Inodes Percent", fmt::format("{:.2f}%", stats.inodes_used_percent())}}));
    }
}

void NodeView::show_allocs() {
    std::vector<model::AllocationListStub> stubs;
    for (const auto& alloc : allocs_) {
        auto& stub = stubs.emplace_back();
        stub.set_id(alloc.id());
        stub.set_eval_id(alloc.eval_id());
        stub.set_node_id(alloc.node_id());
        stub.set_task_group(alloc.task_group());
        stub.set_job_version(alloc.job().version());
        stub.set_desired_status(alloc.desired_status());
        stub.set_client_status(alloc.client_status());
        stub.set_create_time(alloc.create_time());
        stub.set_modify_time(alloc.modify_time());
        stub.set_create_index(alloc.create_index());
    }
    title("Allocations");
    in_.io.line(allocs_table(stubs, {verbose_, in_.io.clock()}, false));
}

void NodeView::show_map(std::string_view name, const google::protobuf::Map<std::string, std::string>& map) {
    std::map<std::string, std::string> sorted(map.begin(), map.end());
    title(name);
    in_.io.line(key_values({sorted.begin(), sorted.end()}));
}

int NodeView::show(const std::string& id) {
    auto reply = client_.get("/v1/node/" + api::escape_segment(id));
    if (!reply) return fail(in_, "Error querying node info: {}", reply.error());
    if (wants_data(in_)) return print_data(in_, reply->body);
    if (auto decoded = model::json::decode(reply->body, node_); !decoded)
        return fail(in_, "Error querying node info: {}", decoded.error());
    auto allocs = get_list<model::Allocation>(client_, fmt::format("/v1/node/{}/allocations", id));
    if (!allocs) return fail(in_, "Error querying node allocations: {}", allocs.error());
    allocs_ = std::move(*allocs);
    const api::QueryParams attached = {{"type", "csi"}, {"node_id", node_.id()}, {"namespace", "*"}};
    const auto volumes = node_.csi_node_plugins().empty()
                             ? std::vector<model::CSIVolume>()
                             : get_list<model::CSIVolume>(client_, "/v1/volumes", attached);
    if (volumes)  // else the token may not list them
        for (const auto& one : *volumes) csi_volumes_ += (csi_volumes_.empty() ? "" : ",") + one.id();
    if (in_.on("topology")) return in_.io.line(topology_text(node_, allocs_)), kExitOk;
    if (in_.on("short")) {
        show_basics();
        show_allocs();
        return kExitOk;
    }
    // Of a node that is down there are no live figures; everything else is shown all the same.
    have_host_ = extras_.get_message("/v1/client/stats", host_, {{"node_id", id}}).has_value();
    show_basics();
    show_volumes_and_networks();
    show_drivers();
    show_plugins();
    show_events();
    show_resources();
    show_host();
    std::set<std::string> in_use;
    if (cluster::ClusterUtilization used;
        !node_.node_resources().devices().empty() &&
        extras_.get_message("/v1/utilization", used, {{"gpus", "true"}, {"node_id", node_.id()}}))
        for (const auto& gpu : used.gpus())
            if (gpu.reserved() > 0) in_use.insert(gpu.id());
    if (const auto holders = device_holders_table(node_, allocs_, in_use); !holders.empty()) {
        title("Devices");
        in_.io.line(holders);
    }
    show_allocs();
    if (verbose_) {
        show_map("Attributes", node_.attributes());
        if (auto devices = device_attributes(node_.node_resources().devices()); !devices.empty()) {
            title("Device Group Attributes");
            in_.io.line(devices);
        }
        show_map("Meta", node_.meta());
    }
    ui_hint(in_, client_, "View client details and metrics", "/ui/clients/" + id);
    return kExitOk;
}

int node_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    NodeView view(in, *client);
    if (in.args.empty() && !in.on("self"))
        return in.on("topology") ? usage_error(in, "-topology requires a node or -self") : view.list();
    auto id = in.on("self") ? own_node_id(in, *client) : resolve_node(in, *client, in.args[0]);
    return id ? view.show(*id) : kExitError;
}

}  // namespace

std::vector<Command> node_status_commands() {
    return {
        {.name = "node status",
         .synopsis = "Lists nodes, or shows one",
         .usage = "[options] [<node>]",
         .flags = {kSelf,
                   {"short", kBool, "Show only the summary and the allocations."},
                   {"os", kBool, "Add each node's operating system to the list."},
                   {"quiet", kBool, "Print only the full node IDs."},
                   {"stats", kBool, "Show detailed host resource usage."},
                   {"topology", kBool, "Show the cores and devices as a tree, with the tasks that use them."},
                   {"allocs", kBool, "Add the number of running allocations to the list."},
                   kVerbose,
                   kJson,
                   kTemplate,
                   kFilter,
                   kPerPage,
                   kPageToken,
                   kUi},
         .args = {0, 1, "This command takes either no arguments or one: <node>"},
         .run = node_status},
    };
}

}  // namespace drover::cli
