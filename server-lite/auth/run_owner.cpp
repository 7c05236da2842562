// SPDX-License-Identifier: Apache-2.0
#include "server-lite/auth/run_owner.h"

#include "server-lite/state/feature_level.h"
#include "server-lite/state/job_kind.h"

namespace drover::server {
namespace {

// Runs from tokens that were made by hand, and from before logins had identities, match by name.
bool is_same_person(const Person& person, const std::string& name, const std::string& identity) {
    return identity.empty() ? person.name == name : person.identity == identity;
}

// An operator who maps two names to one Unix user lets them share everything. Logins that merely have the
// same name are still two people.
bool shares_unix_user(const model::Namespace& ns, const Person& person, const model::Job& job) {
    const auto *own = mapped_user(ns, person.name), *owners = mapped_user(ns, owner_name(job));
    return person.name != owner_name(job) && own != nullptr && owners != nullptr && *own == *owners;
}

// Copies what is safe, so that a new field is private by default.
model::Task outline_of(const model::Task& task) {
    model::Task outline;
    outline.set_name(task.name());
    outline.set_driver(task.driver());
    outline.set_user(task.user());
    outline.set_leader(task.leader());
    *outline.mutable_resources() = task.resources();
    if (task.has_lifecycle()) *outline.mutable_lifecycle() = task.lifecycle();
    if (task.has_init()) *outline.mutable_init() = task.init();
    if (const auto dir = task.config().fields().find("work_dir"); dir != task.config().fields().end())
        (*outline.mutable_config()->mutable_fields())["work_dir"] = dir->second;
    return outline;
}

}  // namespace

Person person_of(const State& state, const Caller& caller) {
    if (!has(state, Feature::Runs)) return {};
    if (const auto& token = caller.token)
        return {token->name().empty() ? token->accessor_id() : token->name(),
                has(state, Feature::RunOwners) ? token->login_identity() : ""};
    const auto record = caller.workload ? state.alloc(caller.workload->alloc_id) : nullptr;
    return record ? Person{record->job->submitter(), record->job->owner_identity()} : Person();
}

void set_owner(const Person& person, model::Job& job) {
    job.set_submitter(person.name);
    job.set_owner_identity(person.identity);
}

// In 0.4.0, an operator's edit replaced the submitter, but the run kept its owner's environment.
const std::string& owner_name(const model::Job& job) {
    return job.has_private_environment() ? job.private_environment().owner() : job.submitter();
}

bool owns(const Person& person, const model::Job& job) {
    return is_same_person(person, owner_name(job), job.owner_identity());
}

bool owns(const Person& person, const model::Run& record) {
    return is_same_person(person, record.submitter(), record.owner_identity());
}

const std::string* mapped_user(const model::Namespace& ns, const std::string& name) {
    const auto found = ns.runs().users().find(name);
    return found == ns.runs().users().end() ? nullptr : &found->second;
}

bool maps_users(const State& state, std::string_view ns) {
    const auto found = state.namespaces.get(ns);
    return found && !found->runs().users().empty();
}

bool has_run_access(const State& state, const Caller& caller, const model::Job& job) {
    if (caller.rights.management() || caller.node || !is_run(job) || job.submitter().empty() ||
        !maps_users(state, job.namespace_()))
        return true;
    const auto person = person_of(state, caller);
    return owns(person, job) || shares_unix_user(*state.namespaces.get(job.namespace_()), person, job);
}

bool needs_run_access(const acl::RequiredCapability& capability) {
    static const auto kReadJob = acl::capability(acl::Scope::Namespace, "read-job").value();
    return capability.scope == acl::Scope::Namespace && capability.any_of != 0 &&
           (capability.any_of & kReadJob) == 0;
}

Status check_run_access(const State& state, const Caller& caller, const model::Job& job) {
    if (has_run_access(state, caller, job)) return {};
    return make_error(
        Code::PermissionDenied, ErrorReason::NotRunOwner,
        "Permission denied: run {:?} belongs to {:?}. Only its owner and operators can read its "
        "script, files and output, or change it",
        job.id(), owner_name(job));
}

JobPtr visible_job(const State& state, const Caller& caller, JobPtr job) {
    if (!job || has_run_access(state, caller, *job)) return job;
    auto outline = std::make_shared<model::Job>(*job);
    remove_private_parts(*outline);
    return outline;
}

void remove_private_parts(model::Job& job) {
    job.clear_payload();
    for (auto& group : *job.mutable_task_groups()) {
        group.clear_services();  // checks have commands and headers
        for (auto& task : *group.mutable_tasks()) task = outline_of(task);
    }
}

void note_foreign_change(const State& state, const Caller& caller, const model::Job& job,
                         std::string_view action, cmd::Command& command) {
    if (!is_run(job) || job.submitter().empty() || !has(state, Feature::RunOwners)) return;
    const auto person = person_of(state, caller);
    if (owns(person, job)) return;
    auto& note = *command.mutable_foreign_change();
    note.set_namespace_(job.namespace_());
    note.set_job_id(job.id());
    note.mutable_change()->set_action(std::string(action));
    note.mutable_change()->set_by(person.name);
}

}  // namespace drover::server
