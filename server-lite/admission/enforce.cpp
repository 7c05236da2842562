// SPDX-License-Identifier: Apache-2.0
#include "server-lite/admission/enforce.h"

#include "model/validate.h"
#include "server-lite/admission/input.h"
#include "server-lite/admission/limits.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/admission/rules.h"
#include "server-lite/admission/run_settings.h"

namespace drover::server::admission {
namespace {

constexpr std::string_view kAdvisory = "advisory";
constexpr std::string_view kSoftMandatory = "soft-mandatory";
constexpr std::string_view kHardMandatory = "hard-mandatory";
constexpr const char* kJobScope = "submit-job";

using Violations = std::vector<std::string>;

// Evaluates the policies of one level that changed after the index `since`. Each level has its own budget, so
// that an expensive advisory policy cannot make a mandatory one fail.
Violations violations_at(std::string_view level, const State& state, const Submission& submission,
                         const Result<hcl::Value>& job, uint64_t since = 0) {
    const auto context = rule_context(job ? *job : hcl::Value(), submitter_value(state, submission.caller),
                                      hcl::Value::string(submission.operation));
    Violations out;
    state.admission_policies.each([&](std::string_view name, const RowPtr<AdmissionPolicies>& policy) {
        if (policy->enforcement_level() != level || policy->modify_index() <= since) return;
        const auto rules = parse_rules(policy->name(), policy->policy());
        const auto found =
            job && rules
                ? find_violations(*rules, context)
                : Violations{"cannot be evaluated: " + (job ? rules.error() : job.error()).message()};
        for (const auto& text : found)
            out.push_back(fmt::format("{} admission policy {:?}: {}", level, name, text));
    });
    return out;
}

}  // namespace

Status validate_policy(const State& state, model::AdmissionPolicy& policy) {
    if (policy.scope().empty()) policy.set_scope(kJobScope);
    if (policy.scope() != kJobScope)
        return make_error(Code::InvalidArgument, "unsupported scope {:?}: expected {}", policy.scope(),
                          kJobScope);
    const auto& level = policy.enforcement_level();
    if (level != kAdvisory && level != kSoftMandatory && level != kHardMandatory)
        return make_error(Code::InvalidArgument, "unknown enforcement level {:?}: expected {}, {} or {}",
                          level, kAdvisory, kSoftMandatory, kHardMandatory);
    if (state.admission_policies.size() >= kPoliciesMax && !state.admission_policies.get(policy.name()))
        return make_error(Code::FailedPrecondition,
                          "at most {} admission policies are allowed: merge or delete some", kPoliciesMax);
    DROVER_TRY(
        const auto rules,
        parse_rules(policy.name(), policy.policy()).context("invalid policy (expected HCL rule blocks)"));
    return check_rules(rules);
}

Status enforce(const State& state, const Submission& submission, std::string& warnings) {
    static const auto kOverride = acl::RequiredCapability::parse("sentinel-override").value();
    if (!submission.only_reduces) {
        DROVER_CHECK(admit_to_namespace(state, submission.job));
        DROVER_CHECK(check_run_settings(state, submission.caller, submission.job));
    }
    if (state.admission_policies.size() == 0) return {};
    const auto job = job_value(submission.job);
    auto hard = violations_at(kHardMandatory, state, submission, job);
    const auto soft = violations_at(kSoftMandatory, state, submission, job);
    if (!hard.empty()) {
        hard.insert(hard.end(), soft.begin(), soft.end());
        return Error(Code::InvalidArgument, model::format_errors(hard));
    }
    if (!soft.empty() && !submission.policy_override)
        return make_error(Code::InvalidArgument, "{}Change the job, or use -policy-override.",
                          model::format_errors(soft));
    if (!soft.empty() && !submission.caller.rights.may(kOverride, submission.job.namespace_()))
        return make_error(Code::PermissionDenied,
                          "Permission denied: overriding an admission policy needs the sentinel-override "
                          "capability in namespace {:?}",
                          submission.job.namespace_());
    auto notes = violations_at(kAdvisory, state, submission, job);
    for (const auto& text : soft) notes.push_back("overridden: " + text);
    if (!notes.empty() && !warnings.empty()) warnings += "\n\n";
    warnings += model::format_warnings(notes);
    return {};
}

Status recheck_namespace(const State& state, const model::Job& job) {
    DROVER_CHECK(admit_to_namespace(state, job));
    return recheck_run_settings(state, *state.namespaces.get(job.namespace_()), job);
}

Status recheck(const State& state, const model::Job& job) {
    DROVER_CHECK(recheck_namespace(state, job));
    if (state.table(TableId::AdmissionPolicies) <= job.job_modify_index()) return {};
    Caller submitter;
    submitter.token = state.access_tokens.get(job.nomad_token_id());
    const auto found = violations_at(kHardMandatory, state, {job, submitter, "register"}, job_value(job),
                                     job.job_modify_index());
    if (found.empty()) return {};
    return Error(Code::InvalidArgument, found.front());
}

}  // namespace drover::server::admission
