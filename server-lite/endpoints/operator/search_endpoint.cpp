// SPDX-License-Identifier: Apache-2.0
// Prefix search on IDs and fuzzy search on names. Results omit objects that the caller may not read.
#include "proto/cluster/search.pb.h"

#include <set>

#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "server-lite/auth/run_owner.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/job/scaling_policies.h"
#include "server-lite/state/csi_plugins.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

constexpr int kMatchesMax = 20;

// Selects the contexts (object types) to search: the requested one, or all.
class Contexts {
 public:
    static Result<Contexts> of(Endpoints& e, const State& state, const cluster::QueryOptions& query,
                               const std::string& requested) {
        DROVER_TRY(const auto caller, e.resolver().resolve(state, query.auth_token()));
        return Contexts(requested.empty() ? "all" : requested, [&](std::string_view capability) {
            return ListFilter(caller, acl::RequiredCapability::parse(capability).value(),
                              namespace_of(query));
        });
    }
    // Returns true if the object type `name` should be searched. If `permitted` is false, the type is
    // skipped; if the request named that type explicitly, end() also fails.
    bool in(std::string_view name, bool permitted = true) {
        if (requested_ != "all" && requested_ != name) return false;
        known_ = true;
        refused_ = !permitted && requested_ == name;
        return permitted;
    }
    Status end() const { return refused_ ? Status(permission_denied()) : check_known(); }
    Status check_known() const {
        if (known_) return {};
        return make_error(Code::InvalidArgument, "invalid context: {}", requested_);
    }
    bool includes_pool(std::string_view name) const {
        static const auto kRead = acl::RequiredCapability::parse("node_pool:read").value();
        return jobs.caller().rights.may(kRead, name);
    }

    const ListFilter jobs, nodes, variables, csi_volumes, host_volumes, plugins, scaling_policies;

 private:
    Contexts(std::string requested, const std::function<ListFilter(std::string_view)>& filter)
        : jobs(filter("read-job")),
          nodes(filter("node:read")),
          variables(filter("variables:list")),
          csi_volumes(filter(capability_of("CSI.ListVolumes"))),
          host_volumes(filter(capability_of("Volumes.List"))),
          plugins(filter(capability_of("CSI.ListPlugins"))),
          scaling_policies(filter(capability_of("Scaling.Policies"))),
          requested_(std::move(requested)),
          known_(requested_ == "all") {}

    std::string requested_;
    bool known_, refused_ = false;
};

// Returns the IDs of the visible scaling policies that begin with `prefix`.
std::set<std::string> scaling_policy_ids(const State& state, const ListFilter& scope,
                                         const std::string& prefix) {
    std::set<std::string> ids;
    state.jobs.each([&](std::string_view, const JobPtr& job) {
        if (!scope.includes(job->namespace_())) return;
        each_policy(*job, [&](const model::ScalingPolicy& policy) {
            if (policy.id().starts_with(prefix)) ids.insert(policy.id());
        });
    });
    return ids;
}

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

Result<uint64_t> search(Endpoints& e, const cluster::SearchRequest& r, const State& s,
                        cluster::SearchResponse& out) {
    DROVER_TRY(auto contexts, Contexts::of(e, s, r.query(), r.context()));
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
    const auto& volumes = contexts.csi_volumes;
    if (contexts.in("volumes", volumes.permitted()))
        s.csi_volumes.each(
            [&, &matches = found["volumes"]](std::string_view, const RowPtr<CsiVolumes>& volume) {
                return !volumes.includes(volume->namespace_()) || add_id(volume->id(), r.prefix(), matches);
            });
    if (contexts.in("host_volumes", contexts.host_volumes.permitted()))
        match<RowPtr<Volumes>>(s.volumes, r.prefix(), found["host_volumes"], [&](const auto& volume) {
            return contexts.host_volumes.includes(volume->namespace_());
        });
    if (contexts.in("node_pools"))
        match<RowPtr<NodePools>>(all_node_pools(s), r.prefix(), found["node_pools"],
                                 [&](const auto& pool) { return contexts.includes_pool(pool->name()); });
    if (contexts.in("scaling_policy", contexts.scaling_policies.permitted())) {
        auto& matches = found["scaling_policy"];
        for (const auto& id : scaling_policy_ids(s, contexts.scaling_policies, r.prefix()))
            add_id(id, r.prefix(), matches);
    }
    if (contexts.in("plugins", contexts.plugins.permitted())) {
        auto& matches = found["plugins"];
        for (const auto& [id, plugin] : csi_plugins(s)) add_id(id, r.prefix(), matches);
    }
    DROVER_CHECK(contexts.end());
    return s.index;
}

// ---- fuzzy search

// Keeps the best substring matches per context, ranked by match position and then by name length.
class FuzzyMatcher {
 public:
    FuzzyMatcher(std::string_view text, const agentconfig::Search& rules)
        : text_(to_lower(text)),
          limit_(static_cast<size_t>(std::max<int64_t>(rules.limit_results(), 1))),
          scan_limit_(rules.limit_query() > 0 ? rules.limit_query() : INT64_MAX) {}

    // Calls examine(row) for the rows with visible(row), up to `limit_query` of them. Other rows do not
    // count, so a truncated result reveals nothing about them.
    template <class Row, class Visible, class Examine>
    void scan(const std::string& context, const Table<Row>& table, Visible visible, Examine examine) {
        int64_t left = scan_limit_;
        table.each([&](std::string_view, const Row& row) {
            if (visible(*row) && --left >= 0) examine(*row);
            return left >= 0;
        });
        if (left < 0) found_[context].truncated = true;
    }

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
    int64_t scan_limit_;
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

auto in_namespaces(const ListFilter& scope) {
    return [&scope](const auto& row) { return scope.includes(row.namespace_()); };
}

void search_workloads(const State& s, Contexts& contexts, FuzzyMatcher& matcher) {
    const auto& jobs = contexts.jobs;
    Parts parts;
    if (contexts.in("jobs", jobs.permitted()))
        parts = {std::begin(kParts), std::end(kParts)}, parts.insert("jobs");
    for (const auto part : kParts)
        if (contexts.in(part, jobs.permitted())) parts.insert(part);
    if (!parts.empty())
        matcher.scan("jobs", s.jobs, in_namespaces(jobs), [&](const auto& job) {
            if (has_run_access(s, jobs.caller(), job)) return search_job(job, parts, matcher);
            auto outline = job;
            remove_private_parts(outline);
            search_job(outline, parts, matcher);
        });
    if (contexts.in("allocs", jobs.permitted()))
        matcher.scan(
            "allocs", s.allocs, [&](const auto& record) { return jobs.includes(record.brief.ns); },
            [&](const auto& record) {
                const auto& alloc = record.brief;
                matcher.add("allocs", alloc.name, {std::string(alloc.ns), std::string(alloc.id)});
            });
}

void search_storage(const State& s, Contexts& contexts, FuzzyMatcher& matcher) {
    if (contexts.in("vars"))
        matcher.scan(
            "vars", s.variables,
            [&](const auto& variable) {
                return contexts.variables.includes_variable(variable.meta().namespace_(),
                                                            variable.meta().path());
            },
            [&](const auto& variable) {
                const auto& meta = variable.meta();
                matcher.add("vars", meta.path(), {meta.namespace_(), meta.path()});
            });
    if (contexts.in("volumes", contexts.csi_volumes.permitted()))
        matcher.scan("volumes", s.csi_volumes, in_namespaces(contexts.csi_volumes),
                     [&](const auto& volume) { matcher.add("volumes", volume.id(), {volume.namespace_()}); });
    if (contexts.in("plugins", contexts.plugins.permitted()))
        for (const auto& [id, plugin] : csi_plugins(s)) matcher.add("plugins", id);
}

void search_cluster(const State& s, Contexts& contexts, FuzzyMatcher& matcher) {
    const auto& caller = contexts.jobs.caller();
    if (contexts.in("nodes", contexts.nodes.permitted()))
        matcher.scan(
            "nodes", s.nodes, [](const auto&) { return true; },
            [&](const auto& node) { matcher.add("nodes", node.name(), {node.id()}); });
    if (contexts.in("node_pools"))
        matcher.scan(
            "node_pools", all_node_pools(s),
            [&](const auto& pool) { return contexts.includes_pool(pool.name()); },
            [&](const auto& pool) { matcher.add("node_pools", pool.name(), {pool.name()}); });
    if (contexts.in("namespaces"))
        matcher.scan(
            "namespaces", s.namespaces,
            [&](const auto& one) { return caller.rights.may_see_namespace(one.name()); },
            [&](const auto& one) { matcher.add("namespaces", one.name()); });
    if (contexts.in("quotas"))
        matcher.scan(
            "quotas", s.quotas, [&](const auto& quota) { return can_read_quota(s, caller, quota.name()); },
            [&](const auto& quota) { matcher.add("quotas", quota.name()); });
}

// Objects without a unique name match by ID prefix.
void search_uuids(const State& s, const std::string& prefix, Contexts& contexts, FuzzyMatcher& matcher) {
    const auto search_table = [&](const char* context, const auto& table, const ListFilter& scope) {
        if (!contexts.in(context, scope.permitted())) return;
        table.scan_prefix(prefix, [&](std::string_view id, const auto& row) {
            if (scope.includes(row->namespace_())) matcher.add(context, id);
        });
    };
    search_table("evals", s.evals, contexts.jobs);
    search_table("deployment", s.deployments, contexts.jobs);
    search_table("host_volumes", s.volumes, contexts.host_volumes);
    if (contexts.in("scaling_policy", contexts.scaling_policies.permitted()))
        for (const auto& id : scaling_policy_ids(s, contexts.scaling_policies, prefix))
            matcher.add("scaling_policy", id);
}

Result<uint64_t> search_names(Endpoints& e, const agentconfig::Search& rules,
                              const cluster::FuzzySearchRequest& r, const State& s,
                              cluster::FuzzySearchResponse& out) {
    if (!rules.fuzzy_enabled())
        return make_error(Code::FailedPrecondition,
                          "fuzzy search is not enabled (server.search.fuzzy_enabled)");
    if (static_cast<int64_t>(r.text().size()) < rules.min_term_length())
        return make_error(Code::InvalidArgument, "fuzzy search query must be at least {} characters, got {}",
                          rules.min_term_length(), r.text().size());
    DROVER_TRY(auto contexts, Contexts::of(e, s, r.query(), r.context()));
    FuzzyMatcher matcher(r.text(), rules);
    search_workloads(s, contexts, matcher);
    search_storage(s, contexts, matcher);
    search_cluster(s, contexts, matcher);
    search_uuids(s, r.text(), contexts, matcher);
    // As in Nomad, a fuzzy search of all namespaces is filtered but never denied.
    DROVER_CHECK(contexts.jobs.all_namespaces() ? contexts.check_known() : contexts.end());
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
