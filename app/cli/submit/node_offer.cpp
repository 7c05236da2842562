// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/node_offer.h"

#include <re2/re2.h>

#include <ranges>

#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/framework/support.h"
#include "jobspec/job.h"
#include "model/partitions.h"

namespace drover::cli {
namespace {

bool has_processors_for(const model::NodeSize& size, const RunSpec& spec) {
    return size.cores() >= spec.cores && size.gpus() >= spec.gpus;
}

bool holds_run(const model::NodeSize& size, const RunSpec& spec) {
    return has_processors_for(size, spec) && size.memory_mb() >= spec.memory_mb;
}

// Names the constraints that the CLI and partitions write as their users know them.
std::string describe_unmet(const std::string& requirement) {
    std::string attribute, names;
    if (!RE2::FullMatch(requirement,
                        R"(\$\{(node\.unique\.name|meta\.features)\} set_contains(?:_any)? (.*))", &attribute,
                        &names))
        return fmt::format("no node meets a requirement ({})", requirement);
    return attribute == "meta.features" ? "no node has the features " + names
                                        : "no suitable node is named " + replace_all(names, ",", " or ");
}

}  // namespace

Result<NodeOffer> NodeOffer::read(api::Client& client, const model::Namespace& ns, RunSpec spec,
                                  bool without_services) {
    constexpr int64_t kAnyMemoryMb = 64;
    spec.command = {"true"};
    spec.session = false;
    spec.gpus = std::min<int64_t>(spec.gpus, 1);
    spec.memory_mb = kAnyMemoryMb;
    DROVER_TRY(const auto job_file, run_job_file(spec, ns));
    cluster::NodeSizesRequest request;
    DROVER_CHECK(jobspec::parse_job({.text = job_file}, *request.mutable_job()).status());
    request.set_without_services(without_services);
    NodeOffer offer;
    const auto sent = retry_while_unavailable(
        [&] { return client.put_message("/v1/runs/node-sizes", request, offer.response_); });
    // Older agents lack the route, and older servers the method.
    if (!sent && sent.error().code() != Code::NotFound && sent.error().code() != Code::Unimplemented)
        return sent.error();
    offer.knows_devices_ = sent && (!offer.sizes().empty() || !offer.response_.unmet().empty());
    if (!sent && (spec.gpus > 0 || !spec.devices.empty()))
        offer.read_devices_of_nodes(client, spec.pool.empty() ? model::pool_of(ns) : spec.pool);
    return offer;
}

// Stands in for the answer of older servers, if the token may list nodes.
void NodeOffer::read_devices_of_nodes(api::Client& client, const std::string& pool) {
    const auto nodes = get_list<model::NodeListStub>(client, "/v1/nodes", {{"resources", "true"}});
    knows_devices_ = nodes.has_value();
    if (!nodes) return;
    for (const auto& node : *nodes)
        for (const auto& group : node.node_resources().devices()) {
            if (!std::ranges::contains(response_.device_types(), group.type()))
                response_.add_device_types(group.type());
            if (node.status() == "ready" && (pool == "all" || node.node_pool() == pool))
                *response_.add_devices() = group;
        }
}

std::optional<std::vector<std::string>> NodeOffer::device_types() const {
    if (!knows_devices_) return std::nullopt;
    return std::vector(response_.device_types().begin(), response_.device_types().end());
}

bool NodeOffer::servers_are_current() const {
    return response_.current();
}

Status NodeOffer::require_current_servers(std::string_view what) const {
    if (servers_are_current()) return {};
    return make_error(Code::FailedPrecondition,
                      "{} needs feature level 5: upgrade all servers, and remove hold_feature_level", what);
}

int64_t NodeOffer::count_nodes(const std::function<bool(const model::NodeSize&)>& counts) const {
    int64_t total = 0;
    for (const auto& size : sizes()) total += counts(size) ? size.nodes() : 0;
    return total;
}

int64_t NodeOffer::least_memory_mb(const RunSpec& spec) const {
    int64_t least = 0;
    for (const auto& size : sizes())
        if (has_processors_for(size, spec) && (least == 0 || size.memory_mb() < least))
            least = size.memory_mb();
    return least;
}

std::string NodeOffer::obstacle(const RunSpec& spec) const {
    if (!response_.unmet().empty()) return describe_unmet(response_.unmet());
    if (sizes().empty()) return servers_are_current() ? "its partition has no node" : "";
    // A size's memory is only that of its smallest node, so it proves nothing.
    const int64_t enough = count_nodes([&](const auto& size) { return has_processors_for(size, spec); });
    if (enough == 0) return fmt::format("no suitable node has {} CPUs and {} GPUs", spec.cores, spec.gpus);
    if (enough >= spec.nodes) return "";
    return fmt::format("it needs {} nodes, but only {} can hold it", spec.nodes, enough);
}

bool NodeOffer::take_whole_nodes(RunSpec& spec) const {
    // A run that requests no GPU leaves the nodes with GPUs alone if it can.
    const auto rank = [&](const model::NodeSize& size) {
        return std::tuple(spec.gpus > 0 || size.gpus() == 0, size.nodes(), size.cores(), size.gpus());
    };
    const model::NodeSize* best = nullptr;
    for (const auto& size : sizes()) {
        const auto is_as_large = [&](const model::NodeSize& other) {
            return other.reservable_cores() == size.reservable_cores() && other.cores() >= size.cores() &&
                   other.gpus() >= size.gpus() && other.memory_mb() >= size.memory_mb();
        };
        if (size.cores() > 0 && holds_run(size, spec) && count_nodes(is_as_large) >= spec.nodes &&
            (best == nullptr || rank(size) > rank(*best)))
            best = &size;
    }
    if (best == nullptr) return false;
    spec.cores = best->cores();
    spec.gpus = best->gpus();
    if (spec.memory_mb == 0) spec.memory_mb = best->memory_mb();
    spec.constraints.push_back({"attr.cpu.reservablecores", "=", std::to_string(best->reservable_cores())});
    return true;
}

bool NodeOffer::take_smallest_whole_node(RunSpec& spec) const {
    for (const auto& size : sizes() | std::views::reverse) {
        auto larger = spec;
        larger.cores = size.cores();
        larger.gpus = size.gpus();
        if (larger.memory_mb == 0) larger.memory_mb = least_memory_mb(larger);
        if (!holds_run(size, spec) || size.cores() == 0 ||
            count_nodes([&](const auto& other) { return holds_run(other, larger); }) < spec.nodes)
            continue;
        spec = std::move(larger);
        return true;
    }
    return false;
}

}  // namespace drover::cli
