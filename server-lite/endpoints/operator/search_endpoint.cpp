// SPDX-License-Identifier: Apache-2.0
// Prefix search on IDs and fuzzy search on names. Results omit objects that the caller may not read.
#include "proto/cluster/search.pb.h"

#include <set>

#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/state/csi_plugins.h"

namespace drover::server {
namespace {

constexpr int kMatchesMax = 20;

// Selects the contexts (object types) to search: the requested one, or all.
class Contexts {
 public:
    static Result<Contexts> of(const Endpoints& e, const cluster::QueryOptions& query,
                               const std::string& requested) {
        DROVER_TRY(auto jobs, e.list_filter(query, "read-job"));
        DROVER_TRY(auto nodes, e.list_filter(query, "node:read"));
        DROVER_TRY(auto variables, e.list_filter(query, "variables:list"));
        return Contexts(requested.empty() ? "all" : requested, std::move(jobs), std::move(nodes),
                        std::move(variables));
    }
    // Returns true if the object type `name` should be searched. If `permitted` is false, the type is
    // skipped; if the request named that type explicitly, end() also fails.
    bool in(std::string_view name, bool permitted = true) {
        if (requested_ != "all" && requested_ != name) return false;
        known_ = true;
        refused_ = !permitted && requested_ == name;
        return permitted;
    }
    Status end() const {
        if (refused_) return permission_denied();
        if (known_) return {};
        for (std::string_view none : {"node_pools", "plugins", "volumes", "scaling_policy"})
            if (requested_ == none) return {};
        return make_error(Code::InvalidArgument, "invalid context: {}", requested_);
    }
    bool is_known() const { return known_; }
    const std::string& requested() const { return requested_; }

    const ListFilter jobs, nodes, variables;

 private:
    Contexts(std::string requested, ListFilter of_jobs, ListFilter of_nodes, ListFilter of_variables)
        : jobs(std::move(of_jobs)),
          nodes(std::move(of_nodes)),
          variables(std::move(of_variables)),
          requested_(std::move(requested)),
          known_(requested_ == "all") {}

    std::string requested_;
    bool known_, refused_ = false;
};

// ---- prefix search

// Adds `id` if it matches. Returns false when the result is full.
bool add_id(std::string_view id, const std::string& prefix, cluster::SearchResponse::Matches& out) {
    if (!id.starts_with(prefix)) return true;
    if (out.ids_size() == kMatchesMax) {
        out.set_truncated(true);
        return false;
    }
    out.add_ids(std::string(id));
    return true;
}

template <class Value>
void match(const Table<Value>& table, const std::string& prefix, cluster::SearchResponse::Matches& out,
           const std::function<bool(const Value&)>& wanted = nullptr) {
    table.scan_prefix(prefix, [&](std::string_view id, const Value& value) {
        return (wanted && !wanted(value)) || add_id(id, prefix, out);
    });
}

Result<uint64_t> search(const Endpoints& e, const cluster::SearchRequest& r, const State& s,
                        cluster::SearchResponse& out) {
    DROVER_TRY(auto contexts, Contexts::of(e, r.query(), r.context()));
    const auto &jobs = contexts.jobs, &variables = contexts.variables;
    auto& found = *out.mutable_contexts();
    if (contexts.in("jobs", jobs.permitted()))
        s.jobs.each([&, &matches = found["jobs"]](std::string_view, const JobPtr& job) {
            return !jobs.includes(job->namespace_()) || add_id(job->id(), r.prefix(), matches);
        });
    if (contexts.in("evals", jobs.permitted()))
        match<EvalPtr>(s.evals, r.prefix(), found["evals"],
                       [&](const EvalPtr& eval) { return jobs.includes(eval->namespace_()); });
    if (contexts.in("allocs", jobs.permitted()))
        match<AllocPtr>(s.allocs, r.prefix(), found["allocs"],
                        [&](const AllocPtr& a) { return jobs.includes(a->alloc->namespace_()); });
    if (contexts.in("nodes", contexts.nodes.permitted())) match<NodePtr>(s.nodes, r.prefix(), found["nodes"]);
    if (contexts.in("deployment", jobs.permitted()))
        match<DeploymentPtr>(s.deployments, r.prefix(), found["deployment"],
                             [&](const DeploymentPtr& d) { return jobs.includes(d->namespace_()); });
    if (contexts.in("vars"))
        s.variables.each([&, &matches = found["vars"]](std::string_view, const RowPtr<Variables>& variable) {
            const auto& path = variable->meta().path();
            return !variables.includes_variable(variable->meta().namespace_(), path) ||
                   add_id(path, r.prefix(), matches);
        });
    if (contexts.in("namespaces"))
        match<RowPtr<Namespaces>>(s.namespaces, r.prefix(), found["namespaces"], [&](const auto& one) {
            return jobs.caller().rights.may_see_namespace(one->name());
        });
    if (contexts.in("quotas"))
        match<RowPtr<Quotas>>(s.quotas, r.prefix(), found["quotas"], [&](const auto& quota) {
            return can_read_quota(s, jobs.caller(), quota->name());
        });
    DROVER_TRY(const auto volumes, e.list_filter(r.query(), capability_of("CSI.ListVolumes")));
    if (contexts.in("volumes", volumes.permitted()))
        s.csi_volumes.each(
            [&, &matches = found["volumes"]](std::string_view, const RowPtr<CsiVolumes>& volume) {
                return !volumes.includes(volume->namespace_()) || add_id(volume->id(), r.prefix(), matches);
            });
    DROVER_TRY(const auto plugins, e.list_filter(r.query(), capability_of("CSI.ListPlugins")));
    if (contexts.in("plugins", plugins.permitted())) {
        auto& matches = found["plugins"];
        for (const auto& [id, plugin] : csi_plugins(s)) add_id(id, r.prefix(), matches);
    }
    DROVER_CHECK(contexts.end());
    if (!contexts.is_known()) found[contexts.requested()];
    return s.index;
}

// ---- fuzzy search

// Keeps the best substring matches per context, ranked by match position and then by name length.
class FuzzyMatcher {
 public:
    FuzzyMatcher(std::string_view text, size_t limit) : text_(to_lower(text)), limit_(limit) {}

    void add(const std::string& context, std::string_view name, std::vector<std::string> scope = {}) {
        const auto at = to_lower(name).find(text_);
        if (at == std::string::npos) return;
        auto& [matches, truncated] = found_[context];
        matches.emplace(at, name.size(), name, std::move(scope));
        if (matches.size() <= limit_) return;
        matches.erase(std::prev(matches.end()));
        truncated = true;
    }
    void put_into(cluster::FuzzySearchResponse& out) const {
        for (const auto& [context, of] : found_) {
            auto& matches = (*out.mutable_contexts())[context];
            matches.set_truncated(of.truncated);
            for (const auto& [at, size, name, scope] : of.matches) {
                auto& match = *matches.add_found();
                match.set_id(name);
                match.mutable_scope()->Add(scope.begin(), scope.end());
            }
        }
    }

 private:
    struct Found {
        std::set<std::tuple<size_t, size_t, std::string, std::vector<std::string>>> matches;
        bool truncated = false;
    };
    std::string text_;
    size_t limit_;
    std::map<std::string, Found> found_;
};

// The search contexts for named parts of a job.
using Parts = std::set<std::string_view>;
constexpr std::string_view kParts[] = {"groups", "services", "tasks", "images", "commands", "classes"};

void search_task(const model::Task& task, std::vector<std::string> scope, const Parts& parts,
                 FuzzyMatcher& matcher) {
    if (parts.contains("tasks")) matcher.add("tasks", task.name(), scope);
    scope.push_back(task.name());
    if (parts.contains("services"))
        for (const auto& service : task.services()) matcher.add("services", service.name(), scope);
    for (const auto& [context, key] :
         {std::pair("images", "image"), {"commands", "command"}, {"classes", "class"}})
        if (const auto value = task.config().fields().find(key);
            parts.contains(context) && value != task.config().fields().end())
            matcher.add(context, value->second.string_value(), scope);
}

void search_job(const model::Job& job, const Parts& parts, FuzzyMatcher& matcher) {
    const std::vector<std::string> scope = {job.namespace_(), job.id()};
    if (parts.contains("jobs")) matcher.add("jobs", job.name(), scope);
    for (const auto& group : job.task_groups()) {
        if (parts.contains("groups")) matcher.add("groups", group.name(), scope);
        auto inside = scope;
        inside.push_back(group.name());
        if (parts.contains("services"))
            for (const auto& service : group.services()) matcher.add("services", service.name(), inside);
        for (const auto& task : group.tasks()) search_task(task, inside, parts, matcher);
    }
}

Result<uint64_t> search_names(const Endpoints& e, const agentconfig::Search& rules,
                              const cluster::FuzzySearchRequest& r, const State& s,
                              cluster::FuzzySearchResponse& out) {
    if (!rules.fuzzy_enabled())
        return make_error(Code::FailedPrecondition,
                          "fuzzy search is not enabled (server.search.fuzzy_enabled)");
    if (static_cast<int64_t>(r.text().size()) < rules.min_term_length())
        return make_error(Code::InvalidArgument, "fuzzy search query must be at least {} characters, got {}",
                          rules.min_term_length(), r.text().size());
    DROVER_TRY(auto contexts, Contexts::of(e, r.query(), r.context()));
    const auto& jobs = contexts.jobs;
    FuzzyMatcher matcher(r.text(), static_cast<size_t>(std::max<int64_t>(rules.limit_results(), 1)));
    Parts parts;
    if (contexts.in("jobs", jobs.permitted()))
        parts = {std::begin(kParts), std::end(kParts)}, parts.insert("jobs");
    for (const auto part : kParts)
        if (contexts.in(part, jobs.permitted())) parts.insert(part);
    if (!parts.empty())
        s.jobs.each([&](std::string_view, const JobPtr& job) {
            if (jobs.includes(job->namespace_())) search_job(*job, parts, matcher);
        });
    if (contexts.in("allocs", jobs.permitted()))
        s.allocs.each([&](std::string_view id, const AllocPtr& record) {
            const std::string ns(record->brief.ns);
            if (jobs.includes(ns)) matcher.add("allocs", record->brief.name, {ns, std::string(id)});
        });
    if (contexts.in("nodes", contexts.nodes.permitted()))
        s.nodes.each(
            [&](std::string_view, const NodePtr& node) { matcher.add("nodes", node->name(), {node->id()}); });
    // Evaluations and deployments have no names, so they match by ID prefix.
    if (contexts.in("evals", jobs.permitted()))
        s.evals.scan_prefix(r.text(), [&](std::string_view id, const EvalPtr& eval) {
            if (jobs.includes(eval->namespace_())) matcher.add("evals", id);
            return true;
        });
    if (contexts.in("deployment", jobs.permitted()))
        s.deployments.scan_prefix(r.text(), [&](std::string_view id, const DeploymentPtr& deployment) {
            if (jobs.includes(deployment->namespace_())) matcher.add("deployment", id);
            return true;
        });
    if (contexts.in("vars"))
        s.variables.each([&](std::string_view, const RowPtr<Variables>& variable) {
            const auto& meta = variable->meta();
            if (contexts.variables.includes_variable(meta.namespace_(), meta.path()))
                matcher.add("vars", meta.path(), {meta.namespace_()});
        });
    if (contexts.in("namespaces"))
        s.namespaces.each([&](std::string_view name, const RowPtr<Namespaces>&) {
            if (jobs.caller().rights.may_see_namespace(name)) matcher.add("namespaces", name);
        });
    if (contexts.in("quotas"))
        s.quotas.each([&](std::string_view name, const RowPtr<Quotas>&) {
            if (can_read_quota(s, jobs.caller(), name)) matcher.add("quotas", name);
        });
    DROVER_CHECK(contexts.end());
    matcher.put_into(out);
    return s.index;
}

}  // namespace

void register_search_endpoints(Endpoints& e) {
    using namespace cluster;
    e.read<SearchRequest, SearchResponse>(
        "Cluster.Search", [](const auto&) { return Endpoints::Keys{}; },
        [&e](const auto& r, const State& s, auto& out) { return search(e, r, s, out); });
    e.read<FuzzySearchRequest, FuzzySearchResponse>(
        "Searches.Fuzzy", [](const auto&) { return Endpoints::Keys{}; },
        [&e, &rules = e.replica().config.search()](const auto& r, const State& s, auto& out) {
            return search_names(e, rules, r, s, out);
        });
}

}  // namespace drover::server
