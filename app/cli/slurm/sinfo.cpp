// SPDX-License-Identifier: Apache-2.0
// sinfo, sacctmgr and part of scontrol: partitions and node pools, and namespaces as accounts.
#include <set>

#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/slurm/columns.h"
#include "cli/slurm/commands.h"
#include "cli/submit/run_submission.h"
#include "model/device_model.h"
#include "model/devices.h"
#include "model/node_conditions.h"
#include "model/partitions.h"
#include "proto/model/model.pb.h"

namespace drover::cli::slurm {
namespace {

using NodeFields = std::map<std::string, std::string>;  // by format letter

struct NodeField {
    std::string_view letter, name, heading;  // for --format and --Format
};
constexpr auto kNodeFields = std::to_array<NodeField>({
    {"", "", ""},
    {"P", "Partition", "PARTITION"},
    {"R", "PartitionName", "PARTITION"},
    {"a", "Available", "AVAIL"},
    {"l", "Time", "TIMELIMIT"},
    {"L", "DefaultTime", "DEFAULTTIME"},
    {"D", "Nodes", "NODES"},
    {"t", "StateCompact", "STATE"},
    {"T", "StateLong", "STATE"},
    {"N", "NodeList", "NODELIST"},
    {"n", "NodeHost", "HOSTNAMES"},
    {"o", "NodeAddr", "NODE_ADDR"},
    {"c", "CPUs", "CPUS"},
    {"m", "Memory", "MEMORY"},
    {"G", "Gres", "GRES"},
    {"f", "Features", "AVAIL_FEATURES"},
    {"E", "Reason", "REASON"},
    {"A", "NodeAI", "NODES(A/I)"},
    {"F", "NodeAIOT", "NODES(A/I/O/T)"},
    {"T", "StateComplete", "STATECOMPLETE"},
    {"C", "CPUsState", "CPUS(A/I/O/T)"},
    {"AllocMem", "AllocMem", "ALLOCMEM"},
    {"GresUsed", "GresUsed", "GRES_USED"},
    // These have no values.
    {"b", "features_act", "ACTIVE_FEATURES"},
    {"B", "MaxCPUsPerNode", "MAX_CPUS_PER_NODE"},
    {"d", "Disk", "TMP_DISK"},
    {"e", "FreeMem", "FREE_MEM"},
    {"g", "Groups", "GROUPS"},
    {"h", "OverSubscribe", "OVERSUBSCRIBE"},
    {"H", "TimeStamp", "TIMESTAMP"},
    {"I", "PriorityJobFactor", "PRIO_JOB_FACTOR"},
    {"M", "PreemptMode", "PREEMPT_MODE"},
    {"O", "CPUsLoad", "CPU_LOAD"},
    {"p", "PriorityTier", "PRIO_TIER"},
    {"p", "Priority", "PRIO_TIER"},
    {"r", "Root", "ROOT"},
    {"s", "Size", "JOB_SIZE"},
    {"S", "AllocNodes", "ALLOCNODES"},
    {"u", "User", "USER"},
    {"U", "UserLong", "USER"},
    {"v", "Version", "VERSION"},
    {"V", "Cluster", "CLUSTER"},
    {"w", "Weight", "WEIGHT"},
    {"X", "Sockets", "SOCKETS"},
    {"Y", "Cores", "CORES"},
    {"Z", "Threads", "THREADS"},
    {"z", "SocketCoreThread", "S:C:T"},
    {"", "Comment", "COMMENT"},
    {"", "Extra", "EXTRA"},
    {"", "Port", "PORT"},
});

Result<std::vector<Column>> all_node_columns(bool by_name) {
    std::vector<Column> columns;
    for (const auto& field : kNodeFields)
        if (field.letter.size() == 1)
            columns.push_back({std::string(by_name ? field.name : field.letter), 0, false, "|"});
    columns.back().suffix.clear();
    return columns;
}

// Replaces the columns' names by letters, and returns the line of their headings.
Result<std::string> resolve_node_columns(std::vector<Column>& columns, bool by_name, bool cuts) {
    std::string headings;
    for (auto& column : columns) {
        const auto* field = std::ranges::find_if(kNodeFields, [&](const NodeField& one) {
            return by_name ? to_lower(one.name) == to_lower(column.field) : one.letter == column.field;
        });
        if (field == kNodeFields.end())
            return make_error(Code::InvalidArgument,
                              "the field {:?} is unknown: expected one of sinfo's, such as {}", column.field,
                              by_name ? "NodeList, StateLong or Gres" : "%N, %T or %G");
        column.field = field->letter;
        headings += column.cell(field->heading, cuts);
    }
    return headings;
}

// Returns the short and the long name.
std::pair<std::string, std::string> node_state(const model::NodeListStub& node) {
    const bool busy = node.allocated().allocations() > 0;
    if (node.status() != "ready") return {"down*", "down*"};
    const auto closes_node = [](const model::NodeCondition& condition) {
        return condition.rule().withheld == model::Withheld::Everything;
    };
    if (node.scheduling_eligibility() != "eligible" ||
        std::ranges::any_of(model::conditions_of(node), closes_node))
        return {busy ? "drng" : "drain", busy ? "draining" : "drained"};
    if (!node.has_allocated()) return {"unk", "unknown"};  // from servers before 0.5.0
    if (!busy) return {"idle", "idle"};
    if (node.allocated().cores() < node.node_resources().cpu().reservable_cpu_cores_size())
        return {"mix", "mixed"};
    return {"alloc", "allocated"};
}

constexpr const char* kNoReason = "none";

// Returns why the node takes no work, or not all work.
std::string node_reason(const model::NodeListStub& node) {
    if (node.status() != "ready") return "Not responding";
    std::vector<std::string> reasons;
    if (node.scheduling_eligibility() != "eligible")
        reasons.emplace_back(node.drain() ? "draining" : "ineligible");
    for (const auto& condition : model::conditions_of(node))
        if ((condition.rule().critical || condition.rule().withheld != model::Withheld::Nothing) &&
            std::ranges::count(reasons, condition.rule().name) == 0)
            reasons.emplace_back(condition.rule().name);
    return reasons.empty() ? kNoReason : join(reasons, ",");
}

enum class Counted : uint8_t { Healthy, Used };

int64_t count_devices(const model::NodeListStub& node, const model::NodeDeviceResource& group,
                      Counted counted) {
    if (counted == Counted::Healthy)
        return std::ranges::count_if(group.instances(), &model::NodeDevice::healthy);
    const auto used = node.allocated().devices().find(model::group_name(group));
    return used == node.allocated().devices().end() ? 0 : used->second;
}

// The type is the first word of the model that has a digit, which --gres accepts.
std::string gres_text(const model::NodeListStub& node, Counted counted) {
    std::vector<std::string> parts;
    for (const auto& group : node.node_resources().devices()) {
        const auto words = split(replace_all(to_lower(group.name()), "-", " "), ' ');
        const auto type = std::ranges::find_if(
            words, [](const auto& word) { return word.find_first_of("0123456789") != std::string::npos; });
        if (model::is_accelerator(group) && !model::parent_group(node.node_resources(), group))
            parts.push_back(fmt::format("{}:{}{}", group.type(), type == words.end() ? "" : *type + ":",
                                        count_devices(node, group, counted)));
    }
    return parts.empty() ? "(null)" : join(parts, ",");
}

std::string tres_text(const model::NodeListStub& node, int64_t cpus, int64_t memory_mb, Counted counted) {
    int64_t gpus = 0;
    for (const auto& group : node.node_resources().devices())
        if (group.type() == model::kGpuType && !model::parent_group(node.node_resources(), group))
            gpus += count_devices(node, group, counted);
    return fmt::format("cpu={},mem={}M{}", cpus, memory_mb,
                       gpus > 0 ? fmt::format(",gres/gpu={}", gpus) : "");
}

NodeFields node_fields(const model::NodeListStub& node) {
    const int64_t cpus = node.node_resources().cpu().reservable_cpu_cores_size();
    const int64_t memory_mb = node.node_resources().memory().memory_mb();
    const auto& used = node.allocated();
    const auto [state, long_state] = node_state(node);
    return {{"a", "up"},
            {"t", state},
            {"T", long_state},
            {"n", node.name()},
            {"o", node.address()},
            {"c", std::to_string(cpus)},
            {"m", std::to_string(memory_mb)},
            {"G", gres_text(node, Counted::Healthy)},
            {"E", node_reason(node)},
            {"f", "(null)"},
            {"CPUAlloc", std::to_string(used.cores())},
            {"AllocMem", std::to_string(used.memory_mb())},
            {"GresUsed", gres_text(node, Counted::Used)},
            {"CfgTRES", tres_text(node, cpus, memory_mb, Counted::Healthy)},
            {"AllocTRES",
             used.allocations() == 0 ? "" : tres_text(node, used.cores(), used.memory_mb(), Counted::Used)}};
}

// A pool is a partition too, unless a partition has its name.
std::vector<std::string> partitions_of(const model::NodeListStub& node, const model::Namespace& ns) {
    std::vector<std::string> names;
    for (const auto& one : ns.runs().partitions()) {
        const auto pool = model::pool_of(ns, one);
        if ((pool == "all" || pool == node.node_pool()) &&
            (one.node_class().empty() || one.node_class() == node.node_class()) &&
            (one.nodes().empty() || std::ranges::contains(one.nodes(), node.name())))
            names.push_back(one.name());
    }
    if (!model::find_partition(ns, node.node_pool())) names.push_back(node.node_pool());
    return names;
}

NodeFields partition_fields(const std::string& name, const model::Namespace& ns) {
    const auto limit = [](int64_t ns_max) { return ns_max == 0 ? "infinite" : slurm_duration(ns_max, true); };
    const auto limits = model::run_limits_in(ns, name);
    const auto& usual = ns.runs().default_partition();
    return {{"P", name == (usual.empty() ? model::pool_of(ns) : usual) ? name + "*" : name},
            {"R", name},
            {"l", limit(limits.max_time_limit())},
            {"L", limit(limits.default_time_limit())}};
}

// Returns one entry for each node in each of its partitions.
Result<std::vector<NodeFields>> read_nodes(const Options& options, bool with_features) {
    DROVER_TRY(auto own, connect_to(""));
    const auto ns = read_run_namespace(own).value_or(model::Namespace());
    DROVER_TRY(auto client, connect_to("*"));
    DROVER_TRY(auto nodes, get_list<model::NodeListStub>(client, "/v1/nodes",
                                                         {{"resources", "true"}, {"allocated", "true"}}));
    DROVER_TRY(const auto names, expand_host_list(options.text("nodes")));
    std::ranges::sort(nodes, {}, [](const auto& node) { return std::tie(node.node_pool(), node.name()); });
    const auto wanted = options.list("partition"), states = options.list("states");
    std::vector<NodeFields> out;
    for (const auto& node : nodes) {
        auto fields = node_fields(node);
        const auto has_state = [&](const std::string& state) {
            return fields["T"].starts_with(to_lower(state)) || fields["t"] == to_lower(state);
        };
        if ((!names.empty() && std::ranges::count(names, node.name()) == 0) ||
            (!states.empty() && std::ranges::none_of(states, has_state)))
            continue;
        if (options.has("list-reasons") && fields["E"] == kNoReason) continue;
        model::Node whole;
        if (with_features) DROVER_CHECK(client.get_message("/v1/node/" + node.id(), whole));
        if (whole.meta().contains("features")) fields["f"] = whole.meta().at("features");
        const auto partitions = partitions_of(node, ns);
        fields["Partitions"] = join(partitions, ",");
        for (const auto& name : partitions)
            if (wanted.empty() || std::ranges::contains(wanted, name))
                out.emplace_back(partition_fields(name, ns)).insert(fields.begin(), fields.end());
    }
    return out;
}

// Returns the first node's fields, with those that describe the whole group.
NodeFields summary_of(const std::vector<NodeFields>& group) {
    std::vector<std::string> names;
    size_t busy = 0, idle = 0;
    int64_t cpus = 0, used_cpus = 0, idle_cpus = 0;
    for (const auto& node : group) {
        const auto& state = node.at("t");
        if (!names.empty() && names.back() == node.at("n")) continue;  // in another partition
        names.push_back(node.at("n"));
        const int64_t all = parse_int(node.at("c")).value_or(0),
                      used = parse_int(node.at("CPUAlloc")).value_or(0);
        cpus += all;
        used_cpus += used;
        idle_cpus += state == "idle" || state == "mix" ? all - used : 0;
        busy += state == "alloc" || state == "mix" || state == "drng" ? 1 : 0;
        idle += state == "idle" ? 1 : 0;
    }
    auto fields = group.front();
    fields["N"] = join(names, ",");
    fields["D"] = std::to_string(names.size());
    fields["C"] = fmt::format("{}/{}/{}/{}", used_cpus, idle_cpus, cpus - used_cpus - idle_cpus, cpus);
    fields["A"] = fmt::format("{}/{}", busy, idle);
    fields["F"] = fmt::format("{}/{}/{}/{}", busy, idle, names.size() - busy - idle, names.size());
    return fields;
}

// Translates a short state of sinfo for scontrol.
std::string control_state(const std::string& state) {
    static const NodeFields kControlStates = {{"idle", "IDLE"},        {"mix", "MIXED"},
                                              {"alloc", "ALLOCATED"},  {"drain", "IDLE+DRAIN"},
                                              {"drng", "MIXED+DRAIN"}, {"down*", "DOWN+NOT_RESPONDING"},
                                              {"unk", "UNKNOWN"}};
    return kControlStates.at(state);
}

void print_record(const Call& call, const std::vector<std::string>& lines) {
    call.io.data_line(call.options.has("oneliner") ? join(lines, " ") : join(lines, "\n   ") + "\n");
}

}  // namespace

Result<int> sinfo(Call& call) {
    const auto& options = call.options;
    DROVER_CHECK(call.review());
    if (!call.args.empty())
        return make_error(Code::InvalidArgument, "unexpected argument {:?}", call.args[0]);
    std::string usual = options.has("Node") ? "%8N %.7D %.9P %6t" : "%9P %.5a %.10l %.6D %.6t %N";
    if (options.has("long")) usual = "%9P %.10l %.6D %.10T %.5c %.8m %16G %16f %N";
    if (options.has("summarize")) usual = "%9P %.5a %.10l %.16F %N";
    if (options.has("list-reasons")) usual = "%20E %N";
    const bool by_name = options.has("Format"), cuts = by_name || options.has("format");
    const bool wants_all =
        by_name ? to_lower(options.text("Format")) == "all" : options.text("format") == "%all";
    DROVER_TRY(auto columns, wants_all ? all_node_columns(by_name)
                             : by_name ? parse_named_columns(options.text("Format"))
                                       : parse_columns(options.text("format", usual)));
    DROVER_TRY(const auto headings, resolve_node_columns(columns, by_name, cuts));
    const auto line = [&](NodeFields fields) {
        std::string text;
        for (const auto& column : columns) text += column.cell(fields[column.field], cuts);
        return text;
    };
    DROVER_TRY(auto nodes, read_nodes(options, std::ranges::count(columns, "f", &Column::field) > 0));
    // Nodes whose lines are equal share one.
    std::map<std::string, std::vector<NodeFields>> groups;
    for (const auto& fields : nodes)
        groups[options.has("Node") ? fields.at("n") + " " + fields.at("R") : line(fields)].push_back(fields);
    std::vector<NodeFields> lines;
    lines.reserve(groups.size());
    for (const auto& [key, group] : groups) lines.push_back(summary_of(group));
    if (!options.has("Node"))
        std::ranges::stable_partition(lines,
                                      [](const NodeFields& one) { return one.at("P").ends_with('*'); });
    if (!options.has("noheader")) call.io.data_line(headings);
    for (const auto& fields : lines) call.io.data_line(line(fields));
    return kExitOk;
}

Status show_nodes(const Call& call, const std::vector<std::string>& names) {
    DROVER_TRY(const auto wanted, expand_host_list(join(names, ",")));
    DROVER_TRY(auto nodes, read_nodes(Options(call.command), true));
    for (const auto& name : wanted)
        if (std::ranges::none_of(nodes, [&](const NodeFields& node) { return node.at("n") == name; }))
            return make_error(Code::NotFound, "Node {} not found", name);
    for (std::string last; auto& node : nodes) {
        if (std::exchange(last, node["n"]) == node["n"] ||
            (!wanted.empty() && !std::ranges::contains(wanted, node["n"])))
            continue;
        std::vector<std::string> lines = {
            "NodeName=" + node["n"],
            fmt::format("CPUAlloc={} CPUTot={}", node["CPUAlloc"], node["c"]),
            "AvailableFeatures=" + node["f"],
            "Gres=" + node["G"],
            fmt::format("NodeAddr={} NodeHostName={}", node["o"], node["n"]),
            fmt::format("RealMemory={} AllocMem={}", node["m"], node["AllocMem"]),
            "State=" + control_state(node["t"]),
            "Partitions=" + node["Partitions"],
            "CfgTRES=" + node["CfgTRES"],
            "AllocTRES=" + node["AllocTRES"]};
        if (node["E"] != kNoReason) lines.push_back("Reason=" + node["E"]);
        print_record(call, lines);
    }
    return {};
}

Status show_partitions(const Call& call, const std::vector<std::string>& names) {
    DROVER_TRY(const auto nodes, read_nodes(Options(call.command), false));
    std::map<std::string, std::vector<NodeFields>> partitions;
    for (const auto& node : nodes) partitions[node.at("R")].push_back(node);
    for (const auto& name : names)
        if (!partitions.contains(name)) return make_error(Code::NotFound, "Partition {} not found", name);
    const auto limit = [](const std::string& text, const char* none) {
        return text == "infinite" ? none : text;
    };
    for (const auto& [name, members] : partitions) {
        if (!names.empty() && std::ranges::count(names, name) == 0) continue;
        auto all = summary_of(members);
        int64_t cpus = 0;
        for (const auto& node : members) cpus += parse_int(node.at("c")).value_or(0);
        print_record(
            call,
            {"PartitionName=" + name, fmt::format("Default={}", all["P"].ends_with('*') ? "YES" : "NO"),
             fmt::format("DefaultTime={} MaxTime={}", limit(all["L"], "NONE"), limit(all["l"], "UNLIMITED")),
             "Nodes=" + all["N"], fmt::format("State=UP TotalCPUs={} TotalNodes={}", cpus, all["D"])});
    }
    return {};
}

// Snakemake checks an account this way.
Result<int> sacctmgr(Call& call) {
    DROVER_CHECK(call.review());
    const auto& words = call.args;
    if (words.size() < 3 || (words[0] != "list" && words[0] != "show") ||
        split(to_lower(words.back()), '%')[0] != "format=account")
        return Error(Code::InvalidArgument,
                     "only `list user NAME format=account` is supported. Accounts are namespaces: see "
                     "`drover namespace`");
    DROVER_TRY(auto client, connect_to(""));
    DROVER_TRY(const auto namespaces, get_list<model::Namespace>(client, "/v1/namespaces"));
    if (!call.options.has("noheader")) call.io.line("Account");
    for (const auto& ns : namespaces) call.io.data_line(ns.name());
    return kExitOk;
}

}  // namespace drover::cli::slurm
