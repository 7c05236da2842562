// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/preview.h"

#include "base/uuid.h"
#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/fsm/apply_restore.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

constexpr int kPreviewEffectsMax = 10'000;

class RestoreComparison {
 public:
    RestoreComparison(const State& current, const State& saved, const State& after)
        : current_(current), saved_(saved), after_(after) {}

    cluster::RestorePreview run() {
        current_.jobs.each([&](std::string_view key, const JobPtr& job) {
            if (after_.jobs.get(key)) return;
            add(is_active(job) ? "stop" : "remove", *job, "not in the snapshot");
        });
        after_.jobs.each(
            [&](std::string_view key, const JobPtr& job) { compare_job(current_.jobs.get(key), job); });
        compare_nodes();
        current_.variables.each([&](std::string_view key, const RowPtr<Variables>& variable) {
            const auto& meta = variable->meta();
            const auto old = after_.variables.get(key);
            if (!old || old->meta().modify_index() != meta.modify_index())
                add(old ? "change" : "remove", "variable", meta.namespace_(), meta.path(),
                    old ? "modified since the snapshot" : "not in the snapshot");
        });
        return std::move(out_);
    }

 private:
    static bool is_active(const JobPtr& job) {
        return job && !job->stop() && job->status() != model::kJobStatusDead;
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
        if (!is_active(now))
            return add("start", *job,
                       fmt::format("version {}{}", job->version(),
                                   waits_for_nodes(after_) ? ", unless nodes still run it" : ""));
        const auto stopped = std::ranges::count_if(
            current_.job_allocs(job->namespace_(), job->id()), [&](const AllocPtr& record) {
                const auto kept = after_.alloc(record->brief.id);
                return !record->brief.terminal() && (!kept || kept->brief.terminal());
            });
        if (stopped > 0 || model::spec_changed(*now, *job))
            add("change", *job,
                fmt::format("version {} to {}, stops {} allocation(s)", now->version(), job->version(),
                            stopped));
    }

    bool has_open_work(const model::Job& job) const {
        int64_t open = 0;
        for (const auto& group : job.task_groups()) open += group.count();
        for (const auto& record : after_.job_allocs(job.namespace_(), job.id())) {
            if (record->job->job_modify_index() != job.job_modify_index() ||
                !record->alloc->next_allocation().empty())
                continue;
            if (ended_since_snapshot(*record->alloc) ||
                (waits_for_nodes(after_) && !record->brief.terminal()))
                return true;
            if (!record->brief.server_terminal) --open;
        }
        return open > 0;
    }

    void compare_nodes() {
        after_.nodes.each([&](std::string_view id, const NodePtr& node) {
            if (node->restore().awaited()) add("wait for", "node", "", node->name(), node->http_addr());
            const bool keeps = owes_inventory(after_, *node);
            for (const auto& record : current_.node_allocs(id))
                if (!record->brief.terminal() && !after_.alloc(record->brief.id))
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

cluster::RestorePreview preview_effects(const State& current, const State& saved, int64_t now) {
    State after = saved;
    after.features = current.features;
    after.index = after.restored = std::max(current.index, saved.index) + 1;
    reconcile_restored(after, current, saved.index, now);
    return RestoreComparison(current, saved, after).run();
}

}  // namespace drover::server
