// SPDX-License-Identifier: Apache-2.0
// The Namespaces and Quotas services. Lists omit objects that the caller may not read.
#include "base/log.h"
#include "base/strings.h"
#include "model/status.h"
#include "proto/cluster/namespaces.pb.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/endpoints/acl/acl_writes.h"
#include "server-lite/endpoints/operator/namespace_admission.h"
#include "server-lite/membership/members.h"
#include "server-lite/scheduler/quota/quota_dimension.h"

namespace drover::server {
namespace {

using cluster::WriteMeta;

// Deletes a namespace after checking that no reachable region still uses it.
class NamespaceDeletion : public std::enable_shared_from_this<NamespaceDeletion> {
 public:
    NamespaceDeletion(Endpoints& endpoints, cluster::DeleteByNameRequest request, Reply<WriteMeta> done)
        : endpoints_(endpoints), request_(std::move(request)), done_(std::move(done)) {}

    void run(const std::vector<std::string>& regions) {
        const auto& name = request_.name();
        if (name == model::kNamespaceDefault)
            return done_(Error(Code::InvalidArgument, "can not delete default namespace"));
        if (!endpoints_.replica().store.snapshot()->namespaces.get(name))
            return done_(Error(Code::InvalidArgument, "namespace not found"));
        pending_ = regions.size();
        for (const auto& region : regions) {
            cluster::NameRequest query;
            query.set_name(name);
            query.mutable_query()->set_region(region);
            query.mutable_query()->set_auth_token(request_.write().auth_token());
            ports::call<cluster::LeftoversResponse>(
                endpoints_.cluster(), "Namespaces.Leftovers", std::move(query),
                [self = shared_from_this(), region](const auto& response) {
                    self->on_response(region, response);
                });
        }
    }

 private:
    void on_response(const std::string& region, const Result<cluster::LeftoversResponse>& response) {
        if (!response)
            log::warn(
                "server", "cannot check whether a region still uses the namespace being deleted",
                {{"region", region}, {"namespace", request_.name()}, {"error", response.error().message()}});
        {
            const std::lock_guard lock(mutex_);
            if (response)
                for (const auto& what : response->what()) left_[what].push_back(region);
            if (--pending_ > 0) return;
        }
        if (left_.empty()) {
            cmd::NamespaceChange change;
            change.add_removed_namespaces(request_.name());
            return propose_change(endpoints_.replica(), request_.write(), std::move(change),
                                  std::move(done_));
        }
        std::vector<std::string> lines;
        for (auto& [what, regions] : left_) {
            std::sort(regions.begin(), regions.end());
            lines.push_back(fmt::format("namespace \"{}\" has {} in regions: {}", request_.name(), what,
                                        join(regions, ", ")));
        }
        done_(Error(Code::FailedPrecondition, join(lines, "\n")));
    }

    Endpoints& endpoints_;
    const cluster::DeleteByNameRequest request_;
    Reply<WriteMeta> done_;
    std::mutex mutex_;
    size_t pending_ = 0;
    // For each kind of object that is still in the namespace, the regions that have such objects.
    std::map<std::string, std::vector<std::string>> left_;
};

// Calls fn(quota) for each quota that matches `prefix` and that the caller may read.
template <class Fn>
void each_quota(const State& state, const ListFilter& scope, const std::string& prefix, Fn&& fn) {
    state.quotas.scan_prefix(prefix, [&](std::string_view name, const RowPtr<Quotas>& quota) {
        if (can_read_quota(state, scope.caller(), name)) fn(*quota);
        return true;
    });
}

void fill_usage(const State& state, const std::string& region, const model::QuotaSpec& quota,
                model::QuotaUsage& out) {
    out.set_name(quota.name());
    out.set_create_index(quota.create_index());
    out.set_modify_index(quota.modify_index());
    auto use = use_of_quota(state, quota.name());
    use.add(stopping_use_of_quota(state, quota.name()));
    for (const auto& limit : quota.limits()) {
        if (limit.region() != region) continue;
        auto& used = (*out.mutable_used())[base64_encode(limit.hash())];
        used.set_region(region);
        used.set_hash(limit.hash());
        auto& amounts = *used.mutable_region_limit();
        amounts.set_cpu(use.sum.cpu);
        amounts.set_cores(use.cores);
        amounts.set_memory_mb(use.sum.memory_mb);
        amounts.set_memory_max_mb(use.sum.memory_max_mb);
        amounts.set_allocations(use.allocs);
        amounts.set_disk_mb(use.sum.disk_mb);
        amounts.set_ports(use.ports);
        amounts.set_stored_mb(stored_bytes_of_quota(state, quota.name()) >> 20);
        for (const auto* resources : {&limit.region_limit(), &limit.guaranteed()})
            for (const auto& one : dimensions_of(state, *resources)) {
                if (!one.device) continue;
                (*out.mutable_devices())[one.device->name()] =
                    static_cast<double>(one.of(use)) / kDeviceParts;
                if (resources != &limit.region_limit()) continue;
                auto& shown = *amounts.add_devices();
                shown.set_name(one.device->name());
                shown.set_count(static_cast<uint64_t>((one.of(use) + kDeviceParts - 1) / kDeviceParts));
            }
    }
}

Result<uint64_t> find_refused_jobs(const cluster::CheckNamespaceRequest& request, const State& state,
                                   cluster::CheckNamespaceResponse& out) {
    auto proposed = request.namespace_();
    DROVER_CHECK(admit_namespace(state, proposed));
    state.jobs.scan_prefix(job_key(proposed.name(), ""), [&](std::string_view, const JobPtr& job) {
        const bool has_parent = !job->parent_id().empty() && state.job(job->namespace_(), job->parent_id());
        if (job->stop() || job->status() == model::kJobStatusDead || has_parent) return true;
        auto reasons = admission::namespace_refusals(proposed, *job);
        // The `runs` block applies to new job versions, which only a periodic job creates by itself.
        if (model::is_periodic_active(*job))
            if (const auto allowed = admission::recheck_run_settings(state, proposed, *job); !allowed)
                reasons.push_back(allowed.error().message());
        if (!reasons.empty()) {
            auto& refused = *out.add_refused();
            refused.set_job_id(job->id());
            refused.mutable_reasons()->Assign(reasons.begin(), reasons.end());
        }
        return true;
    });
    return state.index;
}

}  // namespace

bool can_read_quota(const State& state, const Caller& caller, std::string_view quota) {
    static const auto kRead = acl::RequiredCapability::parse("quota:read").value();
    if (caller.rights.may(kRead)) return true;
    bool sees = false;
    state.namespaces.each_in(Namespaces::ByQuota, quota, [&](const RowPtr<Namespaces>& each) {
        sees = caller.rights.may_see_namespace(each->name());
        return !sees;
    });
    return sees;
}

void register_namespace_endpoints(Endpoints& e, const Membership& membership) {
    using namespace cluster;
    auto& replica = e.replica();
    e.list<ListRequest, NamespaceListResponse>(
        "Cluster.Namespaces", {TableId::Namespaces},
        [](const auto& r, const State& s, const ListFilter& scope, auto& out) -> Status {
            s.namespaces.scan_prefix(r.query().prefix(),
                                     [&](std::string_view name, const RowPtr<Namespaces>& one) {
                                         if (scope.caller().rights.may_see_namespace(name))
                                             *out.add_namespaces() = *one;
                                         return true;
                                     });
            return {};
        });
    e.write<PutNamespaceRequest, WriteMeta>("Namespaces.Put", [&replica](auto r, auto done) {
        cmd::NamespaceChange change;
        auto& one = *change.add_namespaces() = r->namespace_();
        if (auto status = admit_namespace(*replica.store.snapshot(), one); !status)
            return done(std::move(status).error());
        propose_change(replica, r->write(), std::move(change), std::move(done));
    });
    e.read<CheckNamespaceRequest, CheckNamespaceResponse>(
        "Namespaces.Check", [](const auto&) { return Endpoints::Keys{}; }, find_refused_jobs);
    e.write<DeleteByNameRequest, WriteMeta>("Namespaces.Delete", [&e, &membership](auto r, auto done) {
        std::make_shared<NamespaceDeletion>(e, *r, std::move(done))->run(membership.regions());
    });
    e.read<NameRequest, LeftoversResponse>(
        "Namespaces.Leftovers", [](const auto&) { return Endpoints::Keys{}; },
        [](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            for (auto& what : namespace_contents(s, r.name())) out.add_what(std::move(what));
            return s.index;
        });

    const std::vector quotas = {TableId::Quotas, TableId::Namespaces};
    e.list<ListRequest, QuotaListResponse>(
        "Quotas.List", quotas,
        [](const auto& r, const State& s, const ListFilter& scope, auto& out) -> Status {
            each_quota(s, scope, r.query().prefix(), [&](const auto& quota) { *out.add_quotas() = quota; });
            return {};
        });
    e.list<ListRequest, QuotaUsagesResponse>(
        "Quotas.Usages", {TableId::Quotas, TableId::Namespaces, TableId::Allocs},
        [&replica](const auto& r, const State& s, const ListFilter& scope, auto& out) -> Status {
            each_quota(s, scope, r.query().prefix(),
                       [&](const auto& quota) { fill_usage(s, replica.region, quota, *out.add_usages()); });
            return {};
        });
    e.write<PutQuotaRequest, WriteMeta>("Quotas.Put", [&replica](auto r, auto done) {
        cmd::NamespaceChange change;
        auto& quota = *change.add_quotas();
        quota = r->quota();
        if (auto status = admit_quota(quota); !status) return done(std::move(status).error());
        propose_change(replica, r->write(), std::move(change), std::move(done));
    });
    e.write<DeleteByNameRequest, WriteMeta>("Quotas.Delete", [&replica](auto r, auto done) {
        cmd::NamespaceChange change;
        change.add_removed_quotas(r->name());
        propose_change(replica, r->write(), std::move(change), std::move(done));
    });
}

}  // namespace drover::server
