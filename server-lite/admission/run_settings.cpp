// SPDX-License-Identifier: Apache-2.0
#include "server-lite/admission/run_settings.h"

#include "base/clock.h"
#include "base/strings.h"
#include "model/image_tasks.h"
#include "model/job_compare.h"
#include "model/partitions.h"
#include "model/status.h"
#include "server-lite/admission/limits.h"
#include "server-lite/admission/partitions.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"

namespace drover::server::admission {
namespace {

constexpr std::string_view kNoNewPrivileges = "no-new-privileges";

bool is_numeric_user(const std::string& user) {
    const auto ids = split(user, ':');
    return ids.size() == 2 && parse_uint(ids[0]) && parse_uint(ids[1]);
}

bool is_valid_user(const std::string& user) {
    const auto parts = split(user, ':');
    const auto is_name_character = [](unsigned char c) {
        return std::isalnum(c) != 0 ||
               std::string_view("_.@-").find(static_cast<char>(c)) != std::string::npos;
    };
    if (parts.empty() || parts.size() > 2 || parts[0].empty()) return false;
    return std::ranges::all_of(parts[0], is_name_character) && (parts.size() == 1 || parse_uint(parts[1]));
}

Status validate_shared_path(const std::string& path) {
    const auto parts = split(path, '/');
    const auto is_odd = [](const std::string& part) { return part.empty() || part == "." || part == ".."; };
    if (!path.starts_with('/') || std::any_of(parts.begin() + 1, parts.end(), is_odd))
        return make_error(
            Code::InvalidArgument,
            R"(path is {:?}, expected an absolute path such as "/home", without a trailing slash)", path);
    for (const std::string_view own : {"alloc", "dev", "local", "proc", "secrets", "sys"})
        if (parts[1] == own)
            return make_error(Code::InvalidArgument,
                              "path is {:?}, but tasks have their own /{}: use another", path, own);
    return {};
}

// Without `partition`, only the namespace's limit applies.
Status check_time_limits(const model::Namespace& ns, const model::Job& job, const std::string& partition) {
    const int64_t most = model::run_limits_in(ns, partition).max_time_limit();
    const auto limited = most == ns.runs().max_time_limit() ? fmt::format("namespace {:?}", ns.name())
                                                            : fmt::format("partition {:?}", partition);
    if (most == 0 || !model::runs_to_completion(job.type())) return {};
    for (const auto& group : job.task_groups())
        if (group.max_run_duration() > most)
            return make_error(Code::InvalidArgument,
                              "group {:?} has a time limit (max_run_duration) of {}, but {} allows at "
                              "most {}: lower it, or ask an operator to raise max_time_limit",
                              group.name(), format_duration(group.max_run_duration()), limited,
                              format_duration(most));
    return {};
}

// An image can contain setuid programs.
void block_setuid(model::Task& task) {
    if (model::takes_docker_config(task.driver()) && !task.config().fields().contains("security_opt"))
        (*task.mutable_config()->mutable_fields())["security_opt"]
            .mutable_list_value()
            ->add_values()
            ->set_string_value(std::string(kNoNewPrivileges));
}

// Returns a driver option with which the task could act as another user, or an empty string.
std::string user_changing_option(const model::Task& task) {
    bool blocks_setuid = !model::takes_docker_config(task.driver());  // the other drivers always do
    for (const auto& [written, value] : task.config().fields()) {
        const auto key = to_lower(written);
        const auto& items = value.list_value().values();
        const bool is_off =
            (value.has_list_value() && items.empty()) || (value.has_bool_value() && !value.bool_value());
        if ((key == "cap_add" || key == "group_add" || key == "privileged") && !is_off) return key;
        if (key != "security_opt") continue;
        if (items.size() != 1 || items[0].string_value() != kNoNewPrivileges) return key;
        blocks_setuid = true;
    }
    return blocks_setuid ? "" : "security_opt";
}

Status check_task_user(const model::Task& task, const std::string& user) {
    if (task.user().empty())
        return make_error(Code::PermissionDenied, "has no user: submit the job again to run it as {:?}",
                          user);
    if (task.user() != user)
        return make_error(Code::PermissionDenied,
                          "has user = {:?}, but this token's tasks run as {:?}: remove the setting",
                          task.user(), user);
    if (model::takes_docker_config(task.driver()) && !is_numeric_user(user))
        return make_error(
            Code::PermissionDenied,
            "would look up user {:?} in its image, which can give it any ID: ask an operator to "
            R"(map this token to "UID:GID")",
            user);
    if (const auto option = user_changing_option(task); !option.empty())
        return make_error(Code::PermissionDenied,
                          "could run as a user other than {:?} through config.{}: remove the option", user,
                          option);
    return {};
}

// A workload does not qualify: it may run someone else's code for its owner.
bool may_use_private_environment(const State& state, const Caller& caller, const model::Job& job) {
    return !caller.workload && owns(person_of(state, caller), job);
}

Status check_users(const model::Namespace& ns, const std::string& submitter, bool management,
                   const model::Job& job) {
    const auto* user = mapped_user(ns, submitter);
    if (ns.runs().users().empty() || (!user && management)) return {};
    if (!user)
        return make_error(
            Code::PermissionDenied,
            "Permission denied: namespace {:?} has no Unix user for the token named {:?}: ask an "
            "operator to add it to `users` in the namespace's `runs` block",
            ns.name(), submitter);
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks())
            if (const auto allowed = check_task_user(task, *user); !allowed)
                return make_error(Code::PermissionDenied, "Permission denied: task {:?} of group {:?} {}",
                                  task.name(), group.name(), allowed.error().message());
    return {};
}

// Fills in what admission added to the stored version, and its job file therefore lacks.
model::Job with_owner_of(const model::Job& stored, model::Job job) {
    set_owner({stored.submitter(), stored.owner_identity()}, job);
    job.clear_private_environment();
    if (stored.has_private_environment()) *job.mutable_private_environment() = stored.private_environment();
    for (auto& group : *job.mutable_task_groups()) {
        const auto* stored_group = model::find_group(stored, group.name());
        for (auto& task : *group.mutable_tasks()) {
            const auto* before = stored_group ? model::find_task(*stored_group, task.name()) : nullptr;
            if (!before || before->user().empty()) continue;
            if (task.user().empty()) task.set_user(before->user());
            if (before->config().fields().contains("security_opt")) block_setuid(task);
        }
    }
    return job;
}

// Returns true if the versions differ at most in their time limits, their priority and being stopped.
bool runs_the_same(model::Job before, model::Job after) {
    for (auto* job : {&before, &after}) {
        job->clear_stop();
        job->clear_priority();
        job->clear_dispatch_idempotency_token();  // empty in a submitted job, and absent in a reverted one
        for (auto& group : *job->mutable_task_groups()) group.clear_max_run_duration();
    }
    return !model::spec_changed(before, after);
}

// An operator may have extended the run beyond its partition's limit. That does not cover other work.
bool keeps_granted_time(const State& state, const model::Job& job) {
    const auto stored = job.partition().empty() ? nullptr : state.job(job.namespace_(), job.id());
    const auto is_no_longer = [](const model::TaskGroup& now, const model::TaskGroup& before) {
        return now.max_run_duration() <= before.max_run_duration();
    };
    return stored && !has_ended(state, *stored) && runs_the_same(*stored, job) &&
           std::ranges::equal(job.task_groups(), stored->task_groups(), is_no_longer);
}

// A job that was read from the API names the Unix user that admission gave it.
void drop_owners_user(const State& state, const model::Job& stored, model::Job& job) {
    const auto ns = state.namespaces.get(stored.namespace_());
    const auto* user = ns ? mapped_user(*ns, owner_name(stored)) : nullptr;
    for (auto& group : *job.mutable_task_groups())
        for (auto& task : *group.mutable_tasks())
            if (user != nullptr && task.user() == *user) task.set_user("");
}

// The ID of a run that has ended is free for anyone, as long as no environment is lost by accident.
Status check_takeover(const State& state, const Caller& caller, OwnerIntent intent,
                      const model::Job& stored) {
    const bool ended = has_ended(state, stored);
    if (!ended) DROVER_CHECK(check_run_access(state, caller, stored));
    const auto ns = state.namespaces.get(stored.namespace_());
    const auto user_of = [&](const std::string& name) {
        const auto* user = ns ? mapped_user(*ns, name) : nullptr;
        return user != nullptr ? *user : "";
    };
    const auto user = user_of(owner_name(stored));
    const bool loses_user = !ended && !user.empty() && user != user_of(person_of(state, caller).name);
    const bool loses_environment = stored.has_private_environment() && !(ended && intent.brings_environment);
    if (intent.takes_over || !(loses_user || loses_environment)) return {};
    return make_error(
        Code::PermissionDenied, ErrorReason::NotRunOwner,
        "Permission denied: run {:?} belongs to {:?}, and this change would start it again without "
        "its {}. Change only its time limit or priority, or use `drover job run -take-over`",
        stored.id(), owner_name(stored),
        !loses_user         ? "private environment"
        : loses_environment ? "Unix user and private environment"
                            : "Unix user");
}

}  // namespace

Status validate_run_settings(const model::NamespaceRuns& settings) {
    if (settings.volumes_size() > kSharedVolumesMax)
        return make_error(Code::InvalidArgument, "found {} volumes, expected at most {}",
                          settings.volumes_size(), kSharedVolumesMax);
    if (const auto& name = settings.defaults(); !name.empty() && name != "drover" && name != "slurm")
        return make_error(Code::InvalidArgument, R"(defaults is {:?}, expected "drover" or "slurm")", name);
    if (settings.default_disk() < 0)
        return make_error(Code::InvalidArgument, "default_disk is {}, expected a size in MB",
                          settings.default_disk());
    std::set<std::string> names, paths;
    for (const auto& volume : settings.volumes()) {
        if (volume.name().empty()) return Error(Code::InvalidArgument, "a volume has no name");
        DROVER_CHECK(validate_shared_path(volume.path()).context(fmt::format("volume {:?}", volume.name())));
        if (!names.insert(volume.name()).second || !paths.insert(volume.path()).second)
            return make_error(Code::InvalidArgument, "volume {:?} repeats the name or path of another volume",
                              volume.name());
    }
    const int64_t usual = settings.default_time_limit(), most = settings.max_time_limit();
    if (usual < 0 || most < 0)
        return make_error(Code::InvalidArgument, "a time limit is {}, expected a positive duration",
                          format_duration(std::min(usual, most)));
    if (most > 0 && usual > most)
        return make_error(Code::InvalidArgument, "default_time_limit is {}, but max_time_limit is only {}",
                          format_duration(usual), format_duration(most));
    DROVER_CHECK(validate_partitions(settings));
    for (const auto& [token, user] : settings.users()) {
        if (token.empty()) return Error(Code::InvalidArgument, "users has an empty token name");
        if (!is_valid_user(user))
            return make_error(Code::InvalidArgument,
                              R"(the user of token {:?} is {:?}, expected a user name or "UID:GID")", token,
                              user);
    }
    return {};
}

bool is_shared_volume(const State& state, const std::string& ns, const model::VolumeRequest& volume) {
    const auto of = state.namespaces.get(ns);
    // With per_alloc, the source is only the first part of the volume's name.
    if (!of || volume.per_alloc()) return false;
    return std::ranges::any_of(of->runs().volumes(), [&](const model::SharedVolume& shared) {
        return shared.name() == volume.source() && (volume.read_only() || !shared.read_only());
    });
}

void add_default_time_limits(const State& state, model::Job& job) {
    const auto ns = state.namespaces.get(job.namespace_());
    if (!ns || !model::runs_to_completion(job.type())) return;
    const int64_t limit = model::run_limits_in(*ns, job.partition()).default_time_limit();
    if (limit == 0) return;
    for (auto& group : *job.mutable_task_groups())
        if (!group.has_max_run_duration()) group.set_max_run_duration(limit);
}

void apply_run_settings(const State& state, const Caller& caller, model::Job& job) {
    add_default_time_limits(state, job);
    const auto ns = state.namespaces.get(job.namespace_());
    const auto* user = ns ? mapped_user(*ns, person_of(state, caller).name) : nullptr;
    if (!user) return;
    for (auto& group : *job.mutable_task_groups())
        for (auto& task : *group.mutable_tasks()) {
            if (task.user().empty() || job.dispatched()) task.set_user(*user);
            block_setuid(task);
        }
}

Status check_run_settings(const State& state, const Caller& caller, const model::Job& job) {
    const auto ns = state.namespaces.get(job.namespace_());
    if (!ns || !ns->has_runs()) return {};
    const auto person = person_of(state, caller);
    const bool acts_for_owner =
        caller.rights.management() && is_run(job) && !job.submitter().empty() && !owns(person, job);
    const bool may_exceed_partition = acts_for_owner || keeps_granted_time(state, job);
    DROVER_CHECK(check_time_limits(*ns, job, may_exceed_partition ? "" : job.partition()));
    // Scaling adds no default, because that would change the running allocations.
    if (ns->runs().max_time_limit() > 0 && model::runs_to_completion(job.type()))
        for (const auto& group : job.task_groups())
            if (!group.has_max_run_duration())
                return make_error(
                    Code::InvalidArgument,
                    "group {:?} has no time limit, but namespace {:?} requires one: submit the job "
                    "again",
                    group.name(), ns->name());
    return acts_for_owner ? Status() : check_users(*ns, person.name, caller.rights.management(), job);
}

Status recheck_run_settings(const State& state, const model::Namespace& ns, const model::Job& job) {
    if (!ns.has_runs()) return {};
    DROVER_CHECK(check_time_limits(ns, job, keeps_granted_time(state, job) ? "" : job.partition()));
    if (job.nomad_token_id().empty() && job.submitter().empty()) return {};  // submitted without ACLs
    const auto token = state.access_tokens.get(job.nomad_token_id());
    const auto& name = job.submitter().empty() && token ? token->name() : job.submitter();
    return check_users(ns, name, token && token->type() == "management", job);
}

Status assign_owner(const State& state, const Caller& caller, OwnerIntent intent, model::Job& job) {
    add_default_time_limits(state, job);
    const auto stored = state.job(job.namespace_(), job.id());
    const bool is_own = stored && may_use_private_environment(state, caller, *stored);
    if (stored && is_run(*stored) && !is_own) {
        const bool may_keep_owner = !intent.takes_over && !intent.brings_environment &&
                                    !stored->submitter().empty() && has_run_access(state, caller, *stored);
        if (auto kept = with_owner_of(*stored, job); may_keep_owner && runs_the_same(*stored, kept)) {
            job = std::move(kept);
            return {};
        }
        DROVER_CHECK(check_takeover(state, caller, intent, *stored));
        if (intent.takes_over) drop_owners_user(state, *stored, job);
    }
    set_owner(person_of(state, caller), job);
    apply_run_settings(state, caller, job);
    job.clear_private_environment();
    if (is_own && is_run(job) && stored->has_private_environment())
        *job.mutable_private_environment() = stored->private_environment();
    return {};
}

Status check_exec_user(const State& state, const Caller& caller, const AllocRecord& record) {
    if (caller.rights.management()) return {};
    if (record.job->has_private_environment() && !may_use_private_environment(state, caller, *record.job))
        return make_error(Code::PermissionDenied,
                          "Permission denied: the run has the private environment of {:?}",
                          record.job->private_environment().owner());
    const auto ns = state.namespaces.get(record.alloc->namespace_());
    if (!ns || ns->runs().users().empty()) return {};
    const auto own = caller.workload ? state.alloc(caller.workload->alloc_id) : nullptr;
    if (own && own->alloc->namespace_() == ns->name() && own->alloc->job_id() == record.alloc->job_id() &&
        own->job->job_modify_index() == record.job->job_modify_index())
        return {};
    const auto* user = mapped_user(*ns, person_of(state, caller).name);
    const auto* group = model::find_group(*record.job, record.alloc->task_group());
    if (user && group &&
        std::ranges::all_of(group->tasks(), [&](const auto& t) { return t.user() == *user; }))
        return {};
    return Error(Code::PermissionDenied,
                 "Permission denied: the allocation does not run as this token's Unix user");
}

}  // namespace drover::server::admission
