// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/job_admission.h"

#include "base/error_reason.h"
#include "base/strings.h"
#include "model/dependencies.h"
#include "model/field_sizes.h"
#include "model/gangs.h"
#include "model/job_compare.h"
#include "model/next_launch.h"
#include "model/status.h"
#include "model/template_restart.h"
#include "model/validate.h"
#include "proto/agent/config.pb.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/admission/partitions.h"
#include "server-lite/admission/run_settings.h"
#include "server-lite/diagnosis/unmet.h"
#include "server-lite/endpoints/acl/default_identities.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/job/nomad_defaults.h"
#include "server-lite/endpoints/job/run_notes.h"
#include "server-lite/runs/runs.h"
#include "server-lite/scheduler/reconcile/multiregion.h"
#include "server-lite/scheduler/scheduler.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

using model::Job;

constexpr size_t kJobIdBytesMax = 2048;  // it stands in the path of URLs, with up to three bytes for each

std::set<std::string> groups_with_written_update(const Job& submitted) {
    std::set<std::string> names;
    for (const auto& group : submitted.task_groups())
        if (model::has_written_update(submitted, group)) names.insert(group.name());
    return names;
}

// Stores what the update blocks meant as they were submitted, since defaults and scaling hide that.
void record_update_intent(const State& state, const std::set<std::string>& written, Job& job) {
    const auto has_templates = [](const model::Task& task) { return !task.templates().empty(); };
    for (auto& group : *job.mutable_task_groups()) {
        if (!group.has_update()) continue;
        auto& update = *group.mutable_update();
        if (written.contains(group.name()) && has(state, Feature::TemplateRestarts) &&
            update.max_parallel() > 0 && !model::uses_rolling_restart(group) &&
            std::ranges::any_of(group.tasks(), has_templates))
            update.set_template_deadline(model::template_deadline(group));
        update.set_replaces_all(has(state, Feature::ReplaceAll) && job.type() == model::kJobTypeService &&
                                group.count() > 1 && update.max_parallel() >= group.count());
    }
}

// An unchanged file must create no version, even if the stored job is older than `replaces_all`.
void keep_update_intent(const Job& stored, Job& job) {
    for (auto& group : *job.mutable_task_groups()) {
        const auto* before = model::find_group(stored, group.name());
        if (before && group.update().replaces_all() && before->count() == group.count() &&
            before->update().max_parallel() == group.update().max_parallel() &&
            model::group_update(stored, job, group.name()) == model::GroupUpdate::InPlace)
            group.mutable_update()->set_replaces_all(before->update().replaces_all());
    }
}

}  // namespace

model::CanonicalizeOptions defaults_of(const agentconfig::Server& config, const State& state,
                                       const std::string& ns) {
    model::CanonicalizeOptions out;
    out.priority_default = config.job_default_priority();
    const auto of = state.namespaces.get(ns);
    if (!of) return out;
    if (const auto& pool = of->node_pool_configuration().default_(); !pool.empty()) out.node_pool = pool;
    out.priority_default = std::min(out.priority_default, priority_ceiling(*of));
    out.own_network = required_isolation(of->isolation()) == Isolation::Restricted;
    return out;
}

Status check_eval_priority(const agentconfig::Server& config, const State& state, const std::string& ns,
                           int64_t priority) {
    int64_t most = config.job_max_priority();
    if (const auto of = state.namespaces.get(ns)) most = std::min(most, priority_ceiling(*of));
    if (priority >= 0 && priority <= most) return {};
    return make_error(Code::OutOfRange, "Eval priority must be between 1 and {} inclusively, found {}", most,
                      priority);
}

Result<CallerPtr> resolve_submitter(TokenResolver& resolver, const State& state,
                                    const cluster::WriteOptions& write) {
    DROVER_TRY(auto caller, resolver.resolve(state, write.auth_token()));
    if (state.config().reject_job_registration() && !(resolver.enabled() && caller->rights.management()))
        return make_error(Code::PermissionDenied, "job registration, dispatch, and scale are disabled");
    return caller;
}

Status check_payload(const State& state, const Job& job) {
    if (job.payload().empty()) return {};
    if (const auto stored = state.job(job.namespace_(), job.id()); stored && !stored->payload().empty())
        return {};
    return make_error(Code::InvalidArgument,
                      "job {:?} has a payload: register the parameterized job without it, and dispatch that",
                      job.id());
}

void keep_parent(const State& state, Job& job) {
    const auto stored = state.job(job.namespace_(), job.id());
    // Older versions stored any parent that a request named.
    const bool is_child =
        stored && !stored->parent_id().empty() && stored->id().starts_with(stored->parent_id() + "/");
    const Job& source = is_child ? *stored : Job::default_instance();
    job.set_parent_id(source.parent_id());
    job.set_dispatched(source.dispatched());
    job.set_payload(source.payload());
    job.clear_dispatch_idempotency_token();
    if (source.has_dispatch_idempotency_token())
        job.set_dispatch_idempotency_token(source.dispatch_idempotency_token());
}

Status may_follow(const Job& existing, const Job& job) {
    if (existing.type() != job.type())
        return make_error(
            Code::InvalidArgument,
            "job \"{}\" cannot change its type from \"{}\" to \"{}\": purge it first, or use another ID",
            job.id(), existing.type(), job.type());
    if (existing.stop()) return {};
    if (model::is_periodic(existing) != model::is_periodic(job))
        return make_error(Code::InvalidArgument, "cannot update {} job to being {}",
                          model::is_periodic(job) ? "non-periodic" : "periodic",
                          model::is_periodic(job) ? "periodic" : "non-periodic");
    if (model::is_parameterized(existing) != model::is_parameterized(job))
        return make_error(Code::InvalidArgument, "cannot update {} job to being {}",
                          model::is_parameterized(job) ? "non-parameterized" : "parameterized",
                          model::is_parameterized(job) ? "parameterized" : "non-parameterized");
    return {};
}

Status admit_schedule(Runtime& runtime, const Job& job) {
    if (!model::is_periodic_active(job)) return {};
    DROVER_TRY(const auto due, model::next_launch(job.periodic(), runtime.unix_now()));
    if (due != 0) return {};
    return make_error(Code::InvalidArgument,
                      "the job would never run: its cron expressions match no future time");
}

Status may_mount(TokenResolver& resolver, const State& state, const std::string& token, const Job& job) {
    if (!resolver.enabled()) return {};
    DROVER_TRY(const auto caller, resolver.resolve(state, token));
    const auto write = *acl::capability(acl::Scope::HostVolume, "mount-readwrite");
    const auto read = *acl::capability(acl::Scope::HostVolume, "mount-readonly") | write;
    const auto may = [&](std::string_view right) {
        return caller->rights.may(acl::RequiredCapability::parse(right).value(), job.namespace_());
    };
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks())
            if (task.has_csi_plugin_config() && !may("csi-register-plugin")) return permission_denied();
    for (const auto& group : job.task_groups())
        for (const auto& [name, volume] : group.volumes()) {
            if (volume.type() == "csi") {
                if (may("csi-mount-volume") && may("plugin:read")) continue;
                return make_error(Code::PermissionDenied,
                                  "Permission denied: mounting CSI volume {:?} needs the capability "
                                  "csi-mount-volume, and read access to plugins",
                                  volume.source());
            }
            bool propagates = false;
            for (const auto& task : group.tasks())
                for (const auto& mount : task.volume_mounts())
                    propagates |= mount.volume() == name && mount.propagation_mode() == "bidirectional";
            if (!propagates && admission::is_shared_volume(state, job.namespace_(), volume)) continue;
            const bool writes = propagates || !volume.read_only();
            if (!caller->rights.may({acl::Scope::HostVolume, writes ? write : read}, volume.source()))
                return make_error(
                    Code::PermissionDenied,
                    "Permission denied: mounting host volume {:?} needs a host_volume rule with {} "
                    "in the token's policies, unless the namespace's `runs` block shares it",
                    volume.source(), writes ? "mount-readwrite" : "mount-readonly");
        }
    return {};
}

Status admit(Replica& replica, TokenResolver& resolver, DriverConfigs& driver_configs, const State& state,
             Job& job, const cluster::WriteOptions& write, const DriverConfigs::Places& places,
             admission::OwnerIntent intent, std::string& warnings) {
    if (job.id().empty() && job.name().empty() && job.task_groups().empty())
        return make_error(Code::InvalidArgument, "missing job for registration");
    DROVER_CHECK(model::check_size(job));
    DROVER_CHECK(model::check_field_sizes(job));
    if (job.namespace_().empty()) job.set_namespace_(namespace_of(write));
    DROVER_CHECK(check_payload(state, job));
    keep_parent(state, job);
    DROVER_CHECK(fit_to_region(job, replica.region));
    // "global" is also what Nomad's clients write into jobs that name no region.
    if (job.region().empty() || job.region() == "global") job.set_region(replica.region);
    if (job.region() != replica.region)
        return make_error(Code::InvalidArgument,
                          "job \"{}\" is for region \"{}\", but this server is in region \"{}\"", job.id(),
                          job.region(), replica.region);
    auto notes = model::job_warnings(job);
    add_exposed_identities(*replica.options.config, job);
    const auto written_updates = groups_with_written_update(job);
    DROVER_CHECK(admission::apply_partition(state, job));
    model::canonicalize(job, defaults_of(replica.config, state, job.namespace_()));
    record_update_intent(state, written_updates, job);
    DROVER_TRY(const auto caller, resolver.resolve(state, write.auth_token()));
    if (has(state, Feature::GangRecovery))
        model::set_default_gang_recovery(job, state.job(job.namespace_(), job.id()).get());
    DROVER_CHECK(admission::assign_owner(state, *caller, intent, job));
    note_unmet_requirements(state, job, Redactor(resolver, state, write.auth_token()).can_read_nodes(),
                            notes);
    if (job.id().size() > kJobIdBytesMax)
        return make_error(Code::InvalidArgument, "job ID has {} bytes, expected at most {}", job.id().size(),
                          kJobIdBytesMax);
    if (job.id().find('\0') != std::string::npos)
        return make_error(Code::InvalidArgument, "job ID contains a null character");
    DROVER_CHECK(model::validate(job, {replica.config.job_max_priority(), replica.config.job_max_count()}));
    DROVER_CHECK(admit_schedule(replica.runtime, job));
    if (model::is_periodic_active(job) && model::is_parameterized(job) &&
        !has(state, Feature::PeriodicDispatch))
        return make_error(
            Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
            "a job that is both periodic and parameterized needs feature level {}: upgrade all servers first",
            level_of(Feature::PeriodicDispatch));
    if (!job.dependencies().empty() && job.type() == model::kJobTypeService &&
        !has(state, Feature::ServiceDependencies))
        return make_error(Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
                          "a service with dependencies needs feature level {}: upgrade all servers first",
                          level_of(Feature::ServiceDependencies));
    if (std::ranges::contains(job.dependencies(), model::kAfterStart, &model::JobDependency::after) &&
        !has(state, Feature::StartDependency))
        return make_error(Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
                          "a dependency on a job's start needs feature level {}: upgrade all servers first",
                          level_of(Feature::StartDependency));
    if (const auto scheduler = scheduler_of(job); !scheduler) return scheduler.error();
    if (const auto errors = driver_configs.validate(state, job, places); !errors.empty())
        return Error(Code::InvalidArgument, model::format_errors(errors));
    // A pool that the namespace refuses is reported as such, whether or not it exists.
    const auto ns = state.namespaces.get(job.namespace_());
    if (ns && admission::may_use_pool(*ns, job.node_pool()) && !is_built_in_pool(job.node_pool()) &&
        !all_node_pools(state).get(job.node_pool()))
        return make_error(
            Code::InvalidArgument,
            "job {:?} is in nonexistent node pool {:?}: create it with `drover node pool apply`", job.id(),
            job.node_pool());
    const auto existing = state.job(job.namespace_(), job.id());
    if (existing) keep_nomad_defaults(*replica.options.config, *existing, job);
    if (existing) keep_update_intent(*existing, job);
    if (existing) std::ranges::move(run_notes(state, *existing, job), std::back_inserter(notes));
    warnings = notes.empty() ? "" : model::format_warnings(notes);
    return existing ? may_follow(*existing, job) : Status();
}

}  // namespace drover::server
