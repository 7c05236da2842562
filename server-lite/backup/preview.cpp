// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/preview.h"

#include "base/uuid.h"
#include "model/job_compare.h"
#include "model/private_environment.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/fsm/apply_restore.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/namespaces.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

constexpr int kPreviewEffectsMax = 10'000;

class RestoreComparison {
 public:
    RestoreComparison(const State& current, const State& saved, const State& after)
        : current_(current), saved_(saved), after_(after) {}

    cluster::RestorePreview run(int64_t now, const std::vector<std::string>& missing_keys) {
        compare_access(now);
        current_.jobs.each([&](std::string_view key, const JobPtr& job) {
            if (after_.jobs.get(key)) return;
            add(is_active(job) ? "stop" : "remove", *job, "not in the snapshot");
        });
        after_.jobs.each(
            [&](std::string_view key, const JobPtr& job) { compare_job(current_.jobs.get(key), job); });
        compare_nodes();
        current_.variables.each([&](std::string_view key, const RowPtr<Variables>& variable) {
            const auto& meta = variable->meta();
            if (model::is_private_environment_path(meta.path())) return;  // it goes with its job
            const auto old = after_.variables.get(key);
            if (!old || old->meta().modify_index() != meta.modify_index())
                add(old ? "change" : "remove", "variable", meta.namespace_(), meta.path(),
                    old ? "modified since the snapshot" : "not in the snapshot");
        });
        for (const auto& id : missing_keys)
            for (const auto& variable : after_.variables.in(Variables::ByRootKey, id))
                add("remove", "variable", variable->meta().namespace_(), variable->meta().path(),
                    "its root key is missing, so its items cannot be read");
        return std::move(out_);
    }

 private:
    static bool is_active(const JobPtr& job) {
        return job && !job->stop() && job->status() != model::kJobStatusDead;
    }

    void compare_access(int64_t now) {
        after_.namespaces.each([&](std::string_view name, const RowPtr<Namespaces>& ns) {
            const auto from = isolation_of(current_, name), to = isolation_of(after_, name);
            if (current_.namespaces.get(name) && to < from)
                add("lower", "isolation", "", ns->name(),
                    fmt::format("from {} to {}", isolation_name(from), isolation_name(to)));
        });
        after_.access_tokens.each([&](std::string_view key, const RowPtr<AccessTokens>& token) {
            if (token->expiration_time() != 0 && token->expiration_time() <= now) return;
            const auto known = current_.access_tokens.get(key);
            if (known && known->hash() == token->hash() && known->modify_index() == token->modify_index())
                return;
            add(known ? "change" : "return", "token", "", token->accessor_id(),
                fmt::format("{} token {:?} {}", token->type(), token->name(),
                            known ? "has its earlier policies and roles" : "is valid again"));
        });
    }

    void compare_job(const JobPtr& now, const JobPtr& job) {
        if (!is_active(job)) {
            if (is_active(now)) add("stop", *job, "not running in the snapshot");
            return;
        }
        const bool same = now && now->job_modify_index() == job->job_modify_index();
        if (model::runs_to_completion(job->type()) && !model::is_periodic(*job) &&
            !model::is_parameterized(*job)) {
            if (!same && has_open_work(*job)) return add("may repeat", *job, "not known to have finished");
            if (!is_active(now)) return;
        }
        if (!is_active(now)) {
            const bool may_run =
                waits_for_nodes(after_) && !after_.job_allocs(job->namespace_(), job->id()).empty();
            return add(
                "start", *job,
                fmt::format("version {}{}", job->version(), may_run ? ", unless nodes still run it" : ""));
        }
        compare_running_job(*now, *job);
    }

    void compare_running_job(const model::Job& now, const model::Job& job) {
        const bool changed = model::spec_changed(now, job);
        const bool service = job.type() == model::kJobTypeService;
        int64_t stops = 0, starts = 0;
        std::map<std::string, int64_t> staying;  // by group
        for (const auto& record : current_.job_allocs(job.namespace_(), job.id())) {
            if (record->brief.terminal()) continue;
            const auto kept = after_.alloc(record->brief.id);
            const std::string group(record->alloc.task_group());
            if (!kept || kept->brief.terminal() ||
                (changed && model::group_update(*kept->job, job, group) == model::GroupUpdate::Destructive))
                ++stops;
            else
                ++staying[group];
        }
        if (!changed && stops == 0) {
            if (resumes_deployment(job))
                add("change", job,
                    fmt::format("the deployment of version {} returns to its saved state", job.version()));
            return;
        }
        for (const auto& group : job.task_groups()) {
            const int64_t lacking = service ? group.count() - staying[group.name()] : 0;
            starts += std::max<int64_t>(lacking, 0);
            if (changed) stops += std::max<int64_t>(-lacking, 0);
        }
        auto version = fmt::format("version {}", now.version());
        if (now.create_index() != job.create_index())
            version = "another job of this name";
        else if (now.job_modify_index() != job.job_modify_index())
            version += fmt::format(" to {}", job.version());
        add("change", job,
            fmt::format("{}, stops {}{} allocation(s)", version, stops,
                        service ? fmt::format(" and starts {}", starts) : ""));
    }

    // Returns true if the job's saved deployment is unfinished, and has ended or been promoted since.
    bool resumes_deployment(const model::Job& job) const {
        const auto saved = after_.latest_deployment(job.namespace_(), job.id());
        if (!saved || !model::deployment_active(saved->status())) return false;
        const auto now = current_.deployments.get(saved->id());
        if (now && now->status() == saved->status() && promoted_groups(*now) == promoted_groups(*saved))
            return false;
        // A deployment that only had to become healthy succeeds again without replacing anything.
        return std::ranges::any_of(
            after_.job_allocs(job.namespace_(), job.id()), [&](const AllocPtr& record) {
                const auto old = saved_.alloc(record->brief.id);
                return old && !old->brief.terminal() && old->job->version() != job.version();
            });
    }

    static int64_t promoted_groups(const model::Deployment& deployment) {
        return std::ranges::count_if(deployment.task_groups(),
                                     [](const auto& group) { return group.second.promoted(); });
    }

    static bool has_sticky_data(const AllocRecord& record) {
        const auto* group = model::find_group(*record.job, record.alloc.task_group());
        return group && (group->ephemeral_disk().sticky() || group->ephemeral_disk().migrate());
    }

    bool has_open_work(const model::Job& job) const {
        const auto summary = after_.summary(job.namespace_(), job.id());
        if (summary && !summary->outcome().empty()) return false;
        const auto run = run_of(after_, job, summary.get());
        return run.counts().empty() || run.counts().contains(std::string(model::kRunWaiting)) ||
               std::ranges::any_of(after_.job_allocs(job.namespace_(), job.id()),
                                   [&](const AllocPtr& record) {
                                       return !record->brief.client_terminal &&
                                              (record->brief.server_terminal || waits_for_nodes(after_));
                                   });
    }

    void compare_nodes() {
        after_.nodes.each([&](std::string_view id, const NodePtr& node) {
            if (node->restore().awaited()) add("wait for", "node", "", node->name(), node->http_addr());
            const bool keeps = owes_inventory(after_, *node);
            for (const auto& record : current_.node_allocs(id))
                if (!record->brief.terminal() && !after_.alloc(record->brief.id) &&
                    (!keeps || has_sticky_data(*record)))
                    add(keeps ? "keep" : "remove", "disk", record->alloc->namespace_(), record->alloc->name(),
                        fmt::format("allocation {} on {}{}", short_id(record->brief.id), node->name(),
                                    keeps ? "" : "; upgrade this node to keep it"));
            for (const auto& volume : after_.volumes.in(Volumes::ByNode, id))
                if (!saved_.volumes.get(volume->id()))
                    add("keep", "volume", volume->namespace_(), volume->name(), "on " + node->name());
        });
    }

    void add(const char* action, const model::Job& job, const std::string& detail) {
        add(action, "job", job.namespace_(), job.id(), detail);
    }
    void add(const char* action, const char* kind, const std::string& ns, const std::string& name,
             const std::string& detail) {
        out_.set_total(out_.total() + 1);
        if (out_.effects_size() >= kPreviewEffectsMax) return;
        auto& effect = *out_.add_effects();
        effect.set_action(action);
        effect.set_kind(kind);
        effect.set_namespace_(ns);
        effect.set_name(name);
        effect.set_detail(detail);
    }

    const State &current_, &saved_, &after_;
    cluster::RestorePreview out_;
};

}  // namespace

cluster::RestorePreview preview_effects(const State& current, const State& saved, int64_t now,
                                        const std::vector<std::string>& missing_keys) {
    State after = saved;
    after.features = current.features;
    after.index = after.restored = std::max(current.index, saved.index) + 1;
    reconcile_restored(after, current, saved.index, now);
    return RestoreComparison(current, saved, after).run(now, missing_keys);
}

}  // namespace drover::server
