// SPDX-License-Identifier: Apache-2.0
// Prefix search on IDs and fuzzy search on names. Results omit objects that the caller may not read.
#include "proto/cluster/search.pb.h"

#include <set>

#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "server-lite/endpoints/endpoints.h"
#include "server-lite/state/csi_plugins.h"

namespace drover::server {
namespace {

constexpr int kMatchesMax = 20;

// Selects the contexts (object types) to search: the requested one, or all.
class Contexts {
 public:
    static Result<Contexts> of(const Endpoints& e, const cluster::QueryOptions& query,
                               const std::string& asked) {
        DROVER_TRY(auto jobs, e.sight(query, "read-job"));
        DROVER_TRY(auto nodes, e.sight(query, "node:read"));
        DROVER_TRY(auto variables, e.sight(query, "variables:list"));
        return Contexts(asked.empty() ? "all" : asked, std::move(jobs), std::move(nodes),
                        std::move(variables));
    }
    // Returns true if the context `name` should be searched. Without permission, it is skipped in a search of
    // all contexts, and makes end() fail if it was requested by name.
    bool in(std::string_view name, bool may_look = true) {
        if (asked_ != "all" && asked_ != name) return false;
        known_ = true;
        refused_ = !may_look && asked_ == name;
        return may_look;
    }
    Status end() const {
        if (refused_) return permission_denied();
        if (known_) return {};
        for (std::string_view none : {"node_pools", "plugins", "volumes", "scaling_policy"})
            if (asked_ == none) return {};
        return make_error(Code::InvalidArgument, "invalid context: {}", asked_);
    }
    bool is_known() const { return known_; }
    const std::string& asked() const { return asked_; }

    const ListFilter jobs, nodes, variables;

 private:
    Contexts(std::string asked, ListFilter of_jobs, ListFilter of_nodes, ListFilter of_variables)
        : jobs(std::move(of_jobs)),
          nodes(std::move(of_nodes)),
          variables(std::move(of_variables)),
          asked_(std::move(asked)),
          known_(asked_ == "all") {}

    std::string asked_;
    bool known_, refused_ = false;
};

// ---- prefix search

template <class Value>
void match(const Table<Value>& table, const std::string& prefix, cluster::SearchResponse::Matches& out,
           const std::function<bool(const Value&)>& wanted = nullptr) {
    table.scan_prefix(prefix, [&](std::string_view id, const Value& value) {
        if (wanted && !wanted(value)) return true;
        if (out.ids_size() == kMatchesMax) {
            out.set_truncated(true);
            return false;
        }
        out.add_ids(std::string(id));
        return true;
    });
}

// For tables not keyed by ID: adds `id` if it matches. Returns false when the result is full.
bool add_id(const std::string& id, const std::string& prefix, cluster::SearchResponse::Matches& out) {
    if (!id.starts_with(prefix)) return true;
    if (out.ids_size() == kMatchesMax) {
        out.set_truncated(true);
        return false;
    }
    out.add_ids(id);
    return true;
}

Result<uint64_t> search(const Endpoints& e, const cluster::SearchRequest& r, const State& s,
                        cluster::SearchResponse& out) {
    DROVER_TRY(auto contexts, Contexts::of(e, r.query(), r.context()));
    const auto &jobs = contexts.jobs, &variables = contexts.variables;
    auto& found = *out.mutable_contexts();
    if (contexts.in("jobs", jobs.may_look()))
        s.jobs.each([&, &matches = found["jobs"]](std::string_view, const JobPtr& job) {
            return !jobs.sees(job->namespace_()) || add_id(job->id(), r.prefix(), matches);
        });
    // Ids are lower-case hex; a prefix that cannot be one matches nothing.
    if (contexts.in("evals", jobs.may_look()))
        match<EvalPtr>(s.evals, r.prefix(), found["evals"],
                       [&](const EvalPtr& eval) { return jobs.sees(eval->namespace_()); });
    if (contexts.in("allocs", jobs.may_look()))
        match<AllocPtr>(s.allocs, r.prefix(), found["allocs"],
                        [&](const AllocPtr& a) { return jobs.sees(a->alloc->namespace_()); });
    if (contexts.in("nodes", contexts.nodes.may_look())) match<NodePtr>(s.nodes, r.prefix(), found["nodes"]);
    if (contexts.in("deployment", jobs.may_look()))
        match<DeploymentPtr>(s.deployments, r.prefix(), found["deployment"],
                             [&](const DeploymentPtr& d) { return jobs.sees(d->namespace_()); });
    if (contexts.in("vars"))
        s.variables.each([&, &matches = found["vars"]](std::string_view, const RowPtr<Variables>& variable) {
            const auto& path = variable->meta().path();
            return !variables.sees_variable(variable->meta().namespace_(), path) ||
                   add_id(path, r.prefix(), matches);
        });
    if (contexts.in("namespaces"))
        match<RowPtr<Namespaces>>(s.namespaces, r.prefix(), found["namespaces"], [&](const auto& one) {
            return jobs.caller().rights.may_see_namespace(one->name());
        });
    if (contexts.in("quotas"))
        match<RowPtr<Quotas>>(s.quotas, r.prefix(), found["quotas"],
                              [&](const auto& quota) { return sees_quota(s, jobs.caller(), quota->name()); });
    DROVER_TRY(const auto volumes, e.sight(r.query(), right_of("CSI.ListVolumes")));
    if (contexts.in("volumes", volumes.may_look()))
        s.csi_volumes.each(
            [&, &matches = found["volumes"]](std::string_view, const RowPtr<CsiVolumes>& volume) {
                return !volumes.sees(volume->namespace_()) || add_id(volume->id(), r.prefix(), matches);
            });
    DROVER_TRY(const auto plugins, e.sight(r.query(), right_of("CSI.ListPlugins")));
    if (contexts.in("plugins", plugins.may_look())) {
        auto& matches = found["plugins"];
        for (const auto& [id, plugin] : csi_plugins(s)) add_id(id, r.prefix(), matches);
    }
    DROVER_CHECK(contexts.end());
    if (!contexts.is_known()) found[contexts.asked()];
    return s.index;
}

// ---- fuzzy search

// Keeps the best substring matches per context, ranked by match position and then by name length.
class Closest {
 public:
    Closest(std::string_view text, size_t most) : text_(to_lower(text)), most_(most) {}

    void add(const std::string& context, std::string_view name, std::vector<std::string> scope = {}) {
        const auto at = to_lower(name).find(text_);
        if (at == std::string::npos) return;
        auto& [matches, truncated] = found_[context];
        matches.emplace(at, name.size(), name, std::move(scope));
        if (matches.size() <= most_) return;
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
    size_t most_;
    std::map<std::string, Found> found_;
};

// The search contexts for named parts of a job.
using Parts = std::set<std::string_view>;
constexpr std::string_view kParts[] = {"groups", "services", "tasks", "images", "commands", "classes"};

void search_task(const model::Task& task, std::vector<std::string> scope, const Parts& parts,
                 Closest& closest) {
    if (parts.contains("tasks")) closest.add("tasks", task.name(), scope);
    scope.push_back(task.name());
    if (parts.contains("services"))
        for (const auto& service : task.services()) closest.add("services", service.name(), scope);
    for (const auto& [context, key] :
         {std::pair("images", "image"), {"commands", "command"}, {"classes", "class"}})
        if (const auto value = task.config().fields().find(key);
            parts.contains(context) && value != task.config().fields().end())
            closest.add(context, value->second.string_value(), scope);
}

void search_job(const model::Job& job, const Parts& parts, Closest& closest) {
    const std::vector<std::string> scope = {job.namespace_(), job.id()};
    if (parts.contains("jobs")) closest.add("jobs", job.name(), scope);
    for (const auto& group : job.task_groups()) {
        if (parts.contains("groups")) closest.add("groups", group.name(), scope);
        auto inside = scope;
        inside.push_back(group.name());
        if (parts.contains("services"))
            for (const auto& service : group.services()) closest.add("services", service.name(), inside);
        for (const auto& task : group.tasks()) search_task(task, inside, parts, closest);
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
    Closest closest(r.text(), static_cast<size_t>(std::max<int64_t>(rules.limit_results(), 1)));
    Parts parts;
    if (contexts.in("jobs", jobs.may_look()))
        parts = {std::begin(kParts), std::end(kParts)}, parts.insert("jobs");
    for (const auto part : kParts)
        if (contexts.in(part, jobs.may_look())) parts.insert(part);
    if (!parts.empty())
        s.jobs.each([&](std::string_view, const JobPtr& job) {
            if (jobs.sees(job->namespace_())) search_job(*job, parts, closest);
        });
    if (contexts.in("allocs", jobs.may_look()))
        s.allocs.each([&](std::string_view id, const AllocPtr& record) {
            const std::string ns(record->brief.ns);
            if (jobs.sees(ns)) closest.add("allocs", record->brief.name, {ns, std::string(id)});
        });
    if (contexts.in("nodes", contexts.nodes.may_look()))
        s.nodes.each(
            [&](std::string_view, const NodePtr& node) { closest.add("nodes", node->name(), {node->id()}); });
    // Evaluations and deployments have no names, so they match by ID prefix.
    if (contexts.in("evals", jobs.may_look()))
        s.evals.scan_prefix(r.text(), [&](std::string_view id, const EvalPtr& eval) {
            if (jobs.sees(eval->namespace_())) closest.add("evals", id);
            return true;
        });
    if (contexts.in("deployment", jobs.may_look()))
        s.deployments.scan_prefix(r.text(), [&](std::string_view id, const DeploymentPtr& deployment) {
            if (jobs.sees(deployment->namespace_())) closest.add("deployment", id);
            return true;
        });
    if (contexts.in("vars"))
        s.variables.each([&](std::string_view, const RowPtr<Variables>& variable) {
            const auto& meta = variable->meta();
            if (contexts.variables.sees_variable(meta.namespace_(), meta.path()))
                closest.add("vars", meta.path(), {meta.namespace_()});
        });
    if (contexts.in("namespaces"))
        s.namespaces.each([&](std::string_view name, const RowPtr<Namespaces>&) {
            if (jobs.caller().rights.may_see_namespace(name)) closest.add("namespaces", name);
        });
    if (contexts.in("quotas"))
        s.quotas.each([&](std::string_view name, const RowPtr<Quotas>&) {
            if (sees_quota(s, jobs.caller(), name)) closest.add("quotas", name);
        });
    DROVER_CHECK(contexts.end());
    closest.put_into(out);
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
        [&e, &rules = e.core().options.config->server().search()](const auto& r, const State& s, auto& out) {
            return search_names(e, rules, r, s, out);
        });
}

}  // namespace drover::server
