// SPDX-License-Identifier: Apache-2.0
// sinfo and sacctmgr: node pools as partitions, and namespaces as accounts.
#include <set>

#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/slurm/columns.h"
#include "cli/slurm/commands.h"
#include "cli/submit/run_submission.h"
#include "model/device_model.h"
#include "model/node_conditions.h"
#include "proto/model/model.pb.h"

namespace drover::cli::slurm {
namespace {

using NodeFields = std::map<std::string, std::string>;  // by format letter

const NodeFields& node_headings() {
    static const NodeFields kHeadings = {
        {"", ""},           {"P", "PARTITION"},   {"R", "PARTITION"}, {"a", "AVAIL"},
        {"l", "TIMELIMIT"}, {"L", "DEFAULTTIME"}, {"D", "NODES"},     {"t", "STATE"},
        {"T", "STATE"},     {"N", "NODELIST"},    {"n", "HOSTNAMES"}, {"o", "NODE_ADDR"},
        {"c", "CPUS"},      {"m", "MEMORY"},      {"G", "GRES"},      {"f", "AVAIL_FEATURES"},
        {"E", "REASON"}};
    return kHeadings;
}

// Returns the short and the long name. Only allocations that the token can read count.
std::pair<std::string, std::string> node_state(const model::NodeListStub& node,
                                               const std::map<std::string, int64_t>& used_cores) {
    const auto used = used_cores.find(node.id());
    const bool busy = used != used_cores.end();
    if (node.status() != "ready") return {"down*", "down*"};
    const auto closes_node = [](const model::NodeCondition& condition) {
        return condition.rule().withheld == model::Withheld::Everything;
    };
    if (node.scheduling_eligibility() != "eligible" ||
        std::ranges::any_of(model::conditions_of(node), closes_node))
        return {busy ? "drng" : "drain", busy ? "draining" : "drained"};
    if (!busy) return {"idle", "idle"};
    if (used->second < node.node_resources().cpu().reservable_cpu_cores_size()) return {"mix", "mixed"};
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

Result<std::map<std::string, int64_t>> read_used_cores(api::Client& client) {
    DROVER_TRY(const auto allocs,
               get_list<model::AllocationListStub>(
                   client, "/v1/allocations",
                   {{"resources", "true"},
                    {"task_states", "false"},
                    {"filter", R"(ClientStatus == "running" or ClientStatus == "pending")"}}));
    std::map<std::string, int64_t> used;
    for (const auto& alloc : allocs)
        for (const auto& [name, task] : alloc.allocated_resources().tasks())
            used[alloc.node_id()] += task.cpu().reserved_cores_size();
    return used;
}

// Counts the healthy devices. The type is the first word of the model that has a digit, which --gres accepts.
std::string gres_text(const model::NodeListStub& node) {
    std::vector<std::string> parts;
    for (const auto& group : node.node_resources().devices()) {
        const auto words = split(replace_all(to_lower(group.name()), "-", " "), ' ');
        const auto type = std::ranges::find_if(
            words, [](const auto& word) { return word.find_first_of("0123456789") != std::string::npos; });
        if (model::is_accelerator(group) && !model::parent_group(node.node_resources(), group))
            parts.push_back(
                fmt::format("{}:{}{}", group.type(), type == words.end() ? "" : *type + ":",
                            std::ranges::count_if(group.instances(), &model::NodeDevice::healthy)));
    }
    return parts.empty() ? "(null)" : join(parts, ",");
}

NodeFields node_fields(const model::NodeListStub& node, const model::Namespace& ns) {
    const auto &pool = node.node_pool(), &usual = ns.node_pool_configuration().default_();
    const auto limit = [](int64_t ns_max) { return ns_max == 0 ? "infinite" : slurm_duration(ns_max, true); };
    return {{"P", pool == (usual.empty() ? "default" : usual) ? pool + "*" : pool},
            {"R", pool},
            {"a", "up"},
            {"l", limit(ns.runs().max_time_limit())},
            {"L", limit(effective_time_limit({}, ns))},
            {"n", node.name()},
            {"o", node.address()},
            {"c", std::to_string(node.node_resources().cpu().reservable_cpu_cores_size())},
            {"m", std::to_string(node.node_resources().memory().memory_mb())},
            {"G", gres_text(node)},
            {"E", node_reason(node)},
            {"f", "(null)"}};
}

Result<std::vector<NodeFields>> read_nodes(const Options& options, bool with_features) {
    DROVER_TRY(auto own, connect_to(""));
    const auto ns = read_run_namespace(own).value_or(model::Namespace());
    DROVER_TRY(auto client, connect_to("*"));
    DROVER_TRY(auto nodes, get_list<model::NodeListStub>(client, "/v1/nodes", {{"resources", "true"}}));
    DROVER_TRY(const auto used, read_used_cores(client));
    DROVER_TRY(const auto names, expand_host_list(options.text("nodes")));
    std::ranges::sort(nodes, {}, [](const auto& node) { return std::tie(node.node_pool(), node.name()); });
    const auto pools = options.list("partition"), states = options.list("states");
    std::vector<NodeFields> out;
    for (const auto& node : nodes) {
        auto fields = node_fields(node, ns);
        std::tie(fields["t"], fields["T"]) = node_state(node, used);
        const auto has_state = [&](const std::string& state) {
            return fields["T"].starts_with(to_lower(state)) || fields["t"] == to_lower(state);
        };
        if ((!names.empty() && std::ranges::count(names, node.name()) == 0) ||
            (!pools.empty() && std::ranges::count(pools, node.node_pool()) == 0) ||
            (!states.empty() && std::ranges::none_of(states, has_state)))
            continue;
        if (options.has("list-reasons") && fields["E"] == kNoReason) continue;
        model::Node whole;
        if (with_features) DROVER_CHECK(client.get_message("/v1/node/" + node.id(), whole));
        if (whole.meta().contains("features")) fields["f"] = whole.meta().at("features");
        out.push_back(std::move(fields));
    }
    return out;
}

}  // namespace

Result<int> sinfo(Call& call) {
    const auto& options = call.options;
    DROVER_CHECK(call.review());
    if (!call.args.empty())
        return make_error(Code::InvalidArgument, "unexpected argument {:?}", call.args[0]);
    std::string usual = options.has("Node") ? "%8N %.7D %.9P %6t" : "%9P %.5a %.10l %.6D %.6t %N";
    if (options.has("long")) usual = "%9P %.10l %.6D %.10T %.5c %.8m %16G %16f %N";
    if (options.has("list-reasons")) usual = "%20E %N";
    DROVER_TRY(const auto columns, parse_columns(options.text("format", usual)));
    for (const auto& column : columns)
        if (!node_headings().contains(column.field))
            return options.invalid("format",
                                   "only the fields %P %R %a %l %L %D %t %T %N %n %o %c %m %G %f %E");
    const auto line = [&](NodeFields fields) {
        std::string text;
        for (const auto& column : columns) text += column.cell(fields[column.field], options.has("format"));
        return text;
    };
    DROVER_TRY(auto nodes, read_nodes(options, std::ranges::count(columns, "f", &Column::field) > 0));
    // Nodes whose lines are equal share one.
    std::map<std::string, std::pair<NodeFields, std::vector<std::string>>> groups;
    for (auto& fields : nodes)
        groups
            .try_emplace(options.has("Node") ? fields["n"] : line(fields), fields, std::vector<std::string>())
            .first->second.second.push_back(fields["n"]);
    if (!options.has("noheader")) call.io.data_line(line(node_headings()));
    for (auto& [key, group] : groups) {
        group.first["N"] = join(group.second, ",");
        group.first["D"] = std::to_string(group.second.size());
        call.io.data_line(line(group.first));
    }
    return kExitOk;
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
