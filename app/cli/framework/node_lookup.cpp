// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/node_lookup.h"

#include "base/strings.h"
#include "cli/framework/resolver.h"
#include "cli/framework/suggest_name.h"
#include "cli/framework/support.h"

namespace drover::cli {
namespace {

bool is_id_prefix(std::string_view typed) {
    return typed.find_first_not_of("0123456789abcdefABCDEF-") == std::string_view::npos &&
           std::ranges::count_if(typed, [](char c) { return c != '-'; }) >= 2;
}

std::string node_candidates_table(const std::vector<model::NodeListStub>& nodes) {
    std::vector<Row> rows = {{"ID", "Node Pool", "DC", "Name", "Class", "Drain", "Eligibility", "Status"}};
    for (const auto& node : nodes)
        rows.push_back({limit_id(node.id(), kFullId), node.node_pool(), node.datacenter(), node.name(),
                        node.node_class(), node.drain() ? "true" : "false", node.scheduling_eligibility(),
                        node.status()});
    return table(rows);
}

// Warns if a short name such as "db1" selected another node, whose ID happens to begin with it.
void warn_of_hidden_name(Invocation& in, api::Client& client, const std::string& typed,
                         const model::NodeListStub& selected) {
    if (typed.size() >= kShortId || selected.name() == typed) return;
    const auto named = nodes_named(client, typed);
    if (!named || named->empty()) return;
    in.io.warn_line(fmt::format(
        "Using node {}, whose ID begins with {}. For the node named {}, use its ID: {}",
        quoted(selected.name()), quoted(typed), quoted(typed), limit_id(named->front().id(), kShortId)));
}

}  // namespace

std::vector<model::NodeListStub> matching_nodes(const std::vector<model::NodeListStub>& nodes,
                                                std::string_view typed) {
    std::vector<model::NodeListStub> by_id, by_name;
    for (const auto& node : nodes) {
        if (id_begins_with(node.id(), typed)) by_id.push_back(node);
        if (node.name() == typed) by_name.push_back(node);
    }
    return by_id.empty() ? by_name : by_id;
}

Result<std::vector<model::NodeListStub>> nodes_named(api::Client& client, std::string_view name) {
    // The filter only shortens the response, so it is left out for a name that would need escaping.
    api::QueryParams query;
    if (const auto literal = quoted(name); literal.size() == name.size() + 2)
        query.emplace_back("filter", "Name == " + literal);
    DROVER_TRY(auto nodes, get_list<model::NodeListStub>(client, "/v1/nodes", query));
    std::erase_if(nodes, [&](const auto& node) { return node.name() != name; });
    return nodes;
}

std::optional<std::string> resolve_node(Invocation& in, api::Client& client, const std::string& text) {
    constexpr std::string_view kLead = "Error querying node info";
    if (is_id_prefix(text)) {
        const auto nodes = find_by_id<model::NodeListStub>(in, client, "/v1/nodes", text, kLead);
        if (!nodes) return std::nullopt;
        if (nodes->size() > 1) {
            fail(in, "Prefix {} matched multiple nodes\n\n{}", quoted(text), node_candidates_table(*nodes));
            return std::nullopt;
        }
        if (nodes->size() == 1) {
            warn_of_hidden_name(in, client, text, nodes->front());
            return nodes->front().id();
        }
    }
    const auto named = nodes_named(client, text);
    if (!named)
        fail(in, "{}: {}", kLead, named.error());
    else if (named->size() == 1)
        return named->front().id();
    else if (named->size() > 1)
        fail(in, "Name {} matched multiple nodes. Use one of their IDs:\n\n{}", quoted(text),
             node_candidates_table(*named));
    else if (id_query(in, text))  // reports a prefix that is too short
        fail(in, "No node(s) with prefix {} found{}", quoted(text),
             suggest_name(in, client, "/v1/nodes", &model::NodeListStub::name, text));
    return std::nullopt;
}

}  // namespace drover::cli
