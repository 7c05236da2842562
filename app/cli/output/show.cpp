// SPDX-License-Identifier: Apache-2.0
#include "cli/output/show.h"

#include "base/clock.h"
#include "base/strings.h"
#include "cli/output/format.h"
#include "model/next_launch.h"
#include "model/shortages.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// The groups of a deployment by name, and which optional columns any of them needs.
struct Columns {
    std::map<std::string, const model::DeploymentState*> groups;
    bool auto_revert = false;
    bool canaries = false;
};

Columns columns_of(const model::Deployment& deployment) {
    Columns columns;
    for (const auto& [name, state] : deployment.task_groups()) {
        columns.groups[name] = &state;
        columns.auto_revert |= state.auto_revert();
        columns.canaries |= state.desired_canaries() > 0;
    }
    return columns;
}

// At most three decimals, and no exponent.
std::string decimal(double value) {
    auto text = fmt::format("{:.3f}", value);
    text.erase(text.find_last_not_of('0') + 1);
    if (text.back() == '.') text.pop_back();
    return text;
}

// "11 / 11441 MiB"
std::string stat_text(const model::StatValue& value) {
    if (value.has_bool_val()) return true_or_false(value.bool_val());
    if (value.has_string_val()) return value.string_val();
    std::string out;
    if (value.has_float_numerator_val()) {
        out = decimal(value.float_numerator_val());
        if (value.has_float_denominator_val()) out += " / " + decimal(value.float_denominator_val());
    } else if (value.has_int_numerator_val()) {
        out = std::to_string(value.int_numerator_val());
        if (value.has_int_denominator_val()) out += fmt::format(" / {}", value.int_denominator_val());
    }
    return out.empty() || value.unit().empty() ? out : fmt::format("{} {}", out, value.unit());
}

std::string attribute_text(const model::Attribute& value) {
    if (value.has_bool_()) return true_or_false(value.bool_());
    if (value.has_string()) return value.string();
    auto out = value.has_float_() ? decimal(value.float_()) : std::to_string(value.int_());
    return value.unit().empty() ? out : fmt::format("{} {}", out, value.unit());
}

template <class Group>
std::string device_name(const Group& group, std::string_view id) {
    return fmt::format("{}/{}/{}[{}]", group.vendor(), group.type(), group.name(), id);
}

}  // namespace

std::string allocs_table(const std::vector<model::AllocationListStub>& allocs, const ShowOptions& options,
                         bool with_node_name) {
    if (allocs.empty()) return "No allocations placed";
    std::vector<const model::AllocationListStub*> sorted;
    for (const auto& alloc : allocs) sorted.push_back(&alloc);
    std::stable_sort(sorted.begin(), sorted.end(),
                     [](auto* a, auto* b) { return a->create_index() > b->create_index(); });
    std::vector<Row> rows(1);
    if (options.verbose) {
        rows[0] = {"ID", "Eval ID", "Node ID"};
        if (with_node_name) rows[0].push_back("Node Name");
    } else {
        rows[0] = {"ID", options.names_nodes ? "Node" : "Node ID"};
    }
    for (const char* title : {"Task Group", "Version", "Desired", "Status", "Created", "Modified"})
        rows[0].push_back(title);
    const bool indexed =
        options.with_index && std::ranges::any_of(allocs, [](const auto& alloc) {
            return alloc.job_type() == model::kJobTypeBatch && model::alloc_index(alloc.name()) > 0;
        });
    if (indexed) rows[0].emplace_back("Index");
    for (const auto* alloc : sorted) {
        Row row;
        if (options.verbose) {
            row = {alloc->id(), alloc->eval_id(), alloc->node_id()};
            if (with_node_name) row.push_back(alloc->node_name());
        } else {
            row = {limit_id(alloc->id(), kShortId),
                   options.names_nodes ? alloc->node_name() : limit_id(alloc->node_id(), kShortId)};
        }
        auto when = [&](int64_t ns) {
            return options.verbose ? format_time(ns) : relative_time(ns, options.now_ns);
        };
        for (const auto& cell :
             {alloc->task_group(), std::to_string(alloc->job_version()), alloc->desired_status(),
              alloc->client_status(), when(alloc->create_time()), when(alloc->modify_time())})
            row.push_back(cell);
        if (indexed) row.push_back(std::to_string(model::alloc_index(alloc->name())));
        rows.push_back(std::move(row));
    }
    return table(rows);
}

std::string deployment_text(const model::Deployment& deployment, const ShowOptions& options,
                            std::string_view bold_deployed) {
    KeyValues pairs = {{"ID", limit_id(deployment.id(), options.verbose ? kFullId : kShortId)},
                       {"Job ID", deployment.job_id()},
                       {"Job Version", std::to_string(deployment.job_version())},
                       {"Status", deployment.status()},
                       {"Description", deployment.status_description()}};
    auto out = key_values(pairs);
    if (deployment.task_groups().empty()) return out;
    return fmt::format("{}\n\n{}\n{}", out, bold_deployed, deployed_table(deployment));
}

std::string deployments_table(const std::vector<model::Deployment>& deployments, size_t length) {
    if (deployments.empty()) return "No deployments found";
    auto sorted = deployments;
    std::sort(sorted.begin(), sorted.end(),
              [](auto& a, auto& b) { return a.create_index() > b.create_index(); });
    std::vector<Row> rows = {{"ID", "Job ID", "Job Version", "Status", "Description"}};
    for (const auto& item : sorted)
        rows.push_back({limit_id(item.id(), length), item.job_id(), std::to_string(item.job_version()),
                        item.status(), item.status_description()});
    return table(rows);
}

std::string deployed_table(const model::Deployment& deployment) {
    auto columns = columns_of(deployment);
    std::vector<Row> rows(1);
    auto& head = rows[0];
    head.push_back("Task Group");
    if (columns.auto_revert) head.push_back("Auto Revert");
    if (columns.canaries) head.push_back("Promoted");
    head.push_back("Desired");
    if (columns.canaries) head.push_back("Canaries");
    for (const char* title : {"Placed", "Healthy", "Unhealthy", "Progress Deadline"}) head.push_back(title);
    for (const auto& [name, state] : columns.groups) {
        Row row = {name};
        if (columns.auto_revert) row.push_back(true_or_false(state->auto_revert()));
        if (columns.canaries) row.push_back(state->desired_canaries() > 0 ? true_or_false(state->promoted()) : "N/A");
        row.push_back(std::to_string(state->desired_total()));
        if (columns.canaries) row.push_back(std::to_string(state->desired_canaries()));
        for (auto count : {state->placed_allocs(), state->healthy_allocs(), state->unhealthy_allocs()})
            row.push_back(std::to_string(count));
        row.push_back(format_time(state->require_progress_by()));
        rows.push_back(std::move(row));
    }
    return table(rows);
}

namespace {

// "memory: 512 MB requested, 310 MB free on the best of 4 nodes"
std::string shortage_text(const model::Shortage& shortage) {
    const auto& what = shortage.what();
    const bool is_constraint = model::shortage_kind(shortage) == model::ShortageKind::Constraint;
    if (shortage.asked() == 0)
        return fmt::format("{}: {}{}", what, is_constraint ? "found " : "",
                           join({shortage.found().begin(), shortage.found().end()}, ", "));
    const auto unit = shortage.unit().empty() ? "" : " " + shortage.unit();
    auto text = fmt::format(
        "{}: {}{} requested, {}{} free on {}", what, shortage.asked(), unit, shortage.free(), unit,
        shortage.nodes() == 1 ? "1 node" : fmt::format("the best of {} nodes", shortage.nodes()));
    if (shortage.preemptible() > 0)
        text += fmt::format("; preemption would free {}{} more there", shortage.preemptible(), unit);
    if (!shortage.found().empty()) text += fmt::format(" ({})", fmt::join(shortage.found(), "; "));
    return text;
}

}  // namespace

std::string metrics_text(const model::AllocationMetric& metrics, bool scores, std::string_view prefix) {
    std::string out;
    auto line = [&](std::string text) {
        if (!out.empty()) out += '\n';
        out += fmt::format("{}* {}", prefix, text);
    };
    auto sorted = [](const auto& map) { return std::map<std::string, int64_t>(map.begin(), map.end()); };
    // A group that has room itself and waits for its gang was not looked at.
    const auto only = metrics.shortages_size() == 1 ? model::shortage_kind(metrics.shortages(0))
                                                    : model::ShortageKind::Other;
    const bool for_gang = only == model::ShortageKind::Gang,
               for_restore = only == model::ShortageKind::Restore;
    if (metrics.nodes_evaluated() == 0 && !for_gang && !for_restore && only != model::ShortageKind::QueueTurn)
        line("No nodes were eligible for evaluation");
    for (const auto& [datacenter, count] : sorted(metrics.nodes_available()))
        if (count == 0) line(fmt::format("No nodes are available in datacenter {}", quoted(datacenter)));
    for (const auto& [name, count] : sorted(metrics.class_filtered()))
        line(fmt::format("Class {}: {} nodes excluded by filter", quoted(name), count));
    for (const auto& [name, count] : sorted(metrics.constraint_filtered()))
        line(fmt::format("Constraint {}: {} nodes excluded by filter", quoted(name), count));
    if (metrics.nodes_exhausted() > 0)
        line(fmt::format("Resources exhausted on {} nodes", metrics.nodes_exhausted()));
    for (const auto& [name, count] : sorted(metrics.class_exhausted()))
        line(fmt::format("Class {} exhausted on {} nodes", quoted(name), count));
    for (const auto& [name, count] : sorted(metrics.dimension_exhausted()))
        line(fmt::format("Dimension {} exhausted on {} nodes", quoted(name), count));
    for (const auto& name : metrics.quota_exhausted()) line(fmt::format("Quota limit hit {}", quoted(name)));
    for (const auto& shortage : metrics.shortages()) line(shortage_text(shortage));
    if (!scores || metrics.score_meta_data().empty()) return out;
    return out.empty() ? scores_table(metrics) : fmt::format("{}\n{}", out, scores_table(metrics));
}

std::string scores_table(const model::AllocationMetric& metrics) {
    std::set<std::string> scorers;
    for (const auto& node : metrics.score_meta_data())
        for (const auto& [name, value] : node.scores()) scorers.insert(name);
    std::vector<Row> rows(1);
    rows[0].push_back("Node");
    rows[0].insert(rows[0].end(), scorers.begin(), scorers.end());
    rows[0].push_back("final score");
    for (const auto& node : metrics.score_meta_data()) {
        Row row = {node.node_name().empty()
                       ? node.node_id()
                       : fmt::format("{} ({})", node.node_name(), limit_id(node.node_id(), kShortId))};
        for (const auto& name : scorers) {
            auto it = node.scores().find(name);
            row.push_back(it == node.scores().end() ? "0" : format_float(it->second));
        }
        row.push_back(format_float(node.norm_score()));
        rows.push_back(std::move(row));
    }
    if (!metrics.has_gpu_fragmentation()) return table(rows);
    return fmt::format("{}\n\n{}", table(rows), fragmentation_text(metrics));
}

std::string fragmentation_text(const model::AllocationMetric& metrics) {
    const auto& gpus = metrics.gpu_fragmentation();
    const auto basis =
        gpus.samples() == 0
            ? std::string("assuming that each GPU needs an equal part of the node")
            : fmt::format("estimated from {} GPU request{}", gpus.samples(), gpus.samples() == 1 ? "" : "s");
    return fmt::format(
        "Free GPUs on the node after this placement: {:g}, of which {:g} stranded ({:g} before).\n"
        "Stranded capacity is what typical requests cannot use, {}.",
        gpus.free(), gpus.stranded_after(), gpus.stranded_before(), basis);
}

std::string waits_for(const model::Evaluation& eval) {
    const auto& quota = eval.quota_limit_reached();
    return fmt::format("waiting for {} to place remainder",
                       quota.empty() ? "additional capacity" : "capacity in quota " + quoted(quota));
}

std::string failed_group_title(std::string_view group, const model::AllocationMetric& metrics) {
    auto count = metrics.coalesced_failures() + 1;
    return fmt::format("Task Group {} (failed to place {} {}):", quoted(group), count,
                       count == 1 ? "allocation" : "allocations");
}

std::string devices_table(const google::protobuf::RepeatedPtrField<model::DeviceGroupStats>& stats,
                          const google::protobuf::RepeatedPtrField<model::NodeDeviceResource>& devices) {
    std::map<std::string, std::string> summaries;
    for (const auto& group : devices)
        for (const auto& device : group.instances()) summaries[device_name(group, device.id())];
    for (const auto& group : stats)
        for (const auto& [id, device] : group.instance_stats())
            summaries[device_name(group, id)] = stat_text(device.summary());
    std::vector<Row> rows;
    for (const auto& [name, summary] : summaries) rows.push_back({name, summary});
    return table(rows);
}

std::string next_launch_text(const model::PeriodicConfig& periodic, int64_t now_ns) {
    const auto next = model::next_launch(periodic, now_ns);
    if (!next) return "unknown: " + next.error().message();
    if (*next == 0) return "none";
    const int64_t left = *next - now_ns / kSecond * kSecond;
    return fmt::format("{} ({} from now)", model::format_launch_time(periodic, *next), format_duration(left));
}

std::string device_attributes(const google::protobuf::RepeatedPtrField<model::NodeDeviceResource>& devices) {
    std::map<std::string, std::string> groups;
    for (const auto& group : devices) {
        if (group.attributes().empty()) continue;
        std::map<std::string, std::string> attributes;
        for (const auto& [name, value] : group.attributes()) attributes[name] = attribute_text(value);
        const auto id = fmt::format("{}/{}/{}", group.vendor(), group.type(), group.name());
        KeyValues pairs = {{"Device Group", id}};
        pairs.insert(pairs.end(), attributes.begin(), attributes.end());
        groups[id] = key_values(pairs);
    }
    std::string out;
    for (const auto& [id, text] : groups) out += (out.empty() ? "" : "\n\n") + text;
    return out;
}

}  // namespace drover::cli
