// SPDX-License-Identifier: Apache-2.0
// scontrol update job: the settings that can change without restarting a job.
#include <re2/re2.h>

#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/slurm/columns.h"
#include "cli/slurm/job_rows.h"
#include "cli/submit/run_spec.h"
#include "cli/submit/run_submission.h"
#include "model/partitions.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::cli::slurm {
namespace {

Error invalid_setting(const std::string& key, const std::string& value, std::string_view expected) {
    return make_error(Code::InvalidArgument, "{} is {:?}, expected {}", key, value, expected);
}

// A job without a limit would get the default one, which it may have exceeded already.
Result<int64_t> longest_time_limit(const Call& call, api::Client& client, const model::Job& job) {
    constexpr int64_t kYearNs = int64_t{365} * 24 * kHour;
    DROVER_TRY(const auto ns, read_run_namespace(client));
    const auto limits = model::run_limits_in(ns, job.partition());
    int64_t longest = limits.max_time_limit();
    if (longest == 0 && limits.default_time_limit() == 0) return 0;
    if (longest == 0) longest = kYearNs;
    for (const auto& group : job.task_groups()) longest = std::max(longest, group.max_run_duration());
    call.warn(fmt::format("the job must have a time limit, so it gets {}.", slurm_duration(longest, true)));
    return longest;
}

bool is_unlimited(const std::string& value) {
    return to_upper(value) == "UNLIMITED" || to_upper(value) == "INFINITE";
}

// Accepts "+30" and "-30", and the same for the keys "TimeLimit+" and "TimeLimit-".
Status update_time_limit(const std::string& value, int64_t longest, model::TaskGroup& group) {
    const bool is_relative = value.starts_with('+') || value.starts_with('-');
    if (is_unlimited(value)) {
        longest > 0 ? group.set_max_run_duration(longest) : group.clear_max_run_duration();
        return {};
    }
    const int64_t amount = parse_time_limit(value.substr(is_relative ? 1 : 0));
    const int64_t before = group.max_run_duration();
    const int64_t limit = !is_relative      ? amount
                          : value[0] == '-' ? before - amount
                                            : before + std::min(amount, INT64_MAX - before);
    if (amount <= 0 || limit <= 0 || (is_relative && before == 0))
        return invalid_setting("TimeLimit", value,
                               "a time such as 4:00:00, or a change of an existing limit such as +30");
    group.set_max_run_duration(limit);
    return {};
}

Status update_setting(const Call& call, api::Client& client, const std::string& key, const std::string& value,
                      model::Job& job) {
    const auto name = to_lower(key);
    const int64_t number = parse_int(value).value_or(-1);
    if (name == "timelimit" || name == "time") {
        DROVER_TRY(const int64_t longest,
                   is_unlimited(value) ? longest_time_limit(call, client, job) : Result<int64_t>(0));
        for (auto& group : *job.mutable_task_groups()) DROVER_CHECK(update_time_limit(value, longest, group));
    } else if (name == "priority") {
        if (number < 1)
            return invalid_setting(key, value, "a positive number. To hold a job: scontrol hold JOB");
        job.set_priority(number);
    } else if (name == "arraytaskthrottle") {
        auto& group = *job.mutable_task_groups(0);
        if (number < 0 || !group.has_max_concurrent())
            return invalid_setting(key, value, "a number, for an array");
        group.set_max_concurrent(number == 0 ? group.count() : std::min(number, group.count()));
    } else if (name == "starttime") {
        const auto time = parse_slurm_date(value, Tense::Future);
        if (!time || job.status() != "pending")
            return invalid_setting(key, value, "a time such as now+1hour, for a pending job");
        job.set_start_after(format_rfc3339(*time * kSecond));
    } else {
        return make_error(
            Code::InvalidArgument,
            "{} cannot be updated: expected TimeLimit, Priority, ArrayTaskThrottle or StartTime", key);
    }
    return {};
}

Result<std::vector<std::pair<std::string, std::string>>> read_settings(
    const std::vector<std::string>& words) {
    std::vector<std::pair<std::string, std::string>> settings;
    for (size_t at = 0; at < words.size(); ++at) {
        const auto& word = words[at];
        const size_t equals = word.find('=');
        if (equals == std::string::npos && at + 1 < words.size() && to_lower(word).starts_with("job")) {
            settings.emplace_back(word, words[++at]);  // update job 12 ...
            continue;
        }
        if (equals == std::string::npos || equals == 0)
            return make_error(Code::InvalidArgument, "found {:?}, expected KEY=VALUE", word);
        const size_t sign = word[equals - 1] == '+' || word[equals - 1] == '-' ? 1 : 0;
        settings.emplace_back(word.substr(0, equals - sign),
                              word.substr(equals - sign, sign) + word.substr(equals + 1));
    }
    return settings;
}

// Replaces the file's only line for `key`, or adds one before that of `neighbour`. An empty value removes it.
bool set_attribute(std::string& source, std::string_view key, const std::string& value,
                   std::string_view neighbour) {
    const auto line_of = [](std::string_view name) {
        return fmt::format(R"((?m)^( *)({} *=[^\n{{]*\n))", name);
    };
    const auto line = value.empty() ? ""
                                    : fmt::format(R"(\1{} = {})"
                                                  "\n",
                                                  key, value);
    const int replaced = RE2::GlobalReplace(&source, line_of(key), line);
    if (replaced > 0 || value.empty()) return replaced <= 1;
    return RE2::GlobalReplace(&source, line_of(neighbour), line + R"(\1\2)") == 1;
}

// Carries the changes into the job's file, for `job inspect -hcl`. Returns false if its layout is unknown.
bool update_source(const model::Job& before, const model::Job& job, std::string& source) {
    const auto &old = before.task_groups(0), &group = job.task_groups(0);
    const int64_t limit = group.max_run_duration();
    const auto quoted_text = [](const std::string& text) { return '"' + text + '"'; };
    return job.task_groups_size() == 1 &&
           (limit == old.max_run_duration() ||
            set_attribute(source, "max_run_duration", limit > 0 ? quoted_text(format_duration(limit)) : "",
                          "requeue")) &&
           (group.max_concurrent() == old.max_concurrent() ||
            set_attribute(source, "max_concurrent", std::to_string(group.max_concurrent()), "requeue")) &&
           (job.priority() == before.priority() ||
            set_attribute(source, "priority", std::to_string(job.priority()), "retention")) &&
           (job.start_after() == before.start_after() ||
            set_attribute(source, "start_after", quoted_text(job.start_after()), "retention"));
}

Status update_run(const Call& call, const model::Run& run,
                  std::span<const std::pair<std::string, std::string>> settings) {
    if (run.ended()) return make_error(Code::InvalidArgument, "job {} has already finished", run.number());
    DROVER_TRY(auto client, connect_to(run.namespace_()));
    cluster::JobRegisterRequest request;
    auto& job = *request.mutable_job();
    DROVER_CHECK(client.get_message(job_path(run.job_id()), job));
    const auto before = job;
    for (const auto& [key, value] : settings) DROVER_CHECK(update_setting(call, client, key, value, job));
    if (!client.get_message(job_path(run.job_id(), "/submission"), *request.mutable_submission(),
                            {{"version", std::to_string(job.version())}}) ||
        !update_source(before, job, *request.mutable_submission()->mutable_source()))
        request.clear_submission();
    request.set_enforce_index(true);
    request.set_job_modify_index(job.job_modify_index());
    cluster::JobRegisterResponse response;
    DROVER_CHECK(client.put_message("/v1/jobs", request, response));
    if (!response.warnings().empty()) call.io.warn_line(trim(response.warnings()));
    return {};
}

}  // namespace

Result<int> update_job(const std::vector<std::string>& words, const Call& call) {
    DROVER_TRY(auto settings, read_settings(words));
    const auto named = std::ranges::find_if(settings, [](const auto& setting) {
        return to_lower(setting.first) == "jobid" || to_lower(setting.first) == "job";
    });
    if (named == settings.end() || settings.size() < 2)
        return Error(
            Code::InvalidArgument,
            "only jobs can be updated, as in: scontrol update JobId=12 TimeLimit=4:00:00. For nodes, see "
            "`drover node eligibility` and `drover node drain`");
    DROVER_TRY(const auto rows, find_jobs({named->second}));
    settings.erase(named);
    if (rows.empty()) return unknown_job();
    if (!std::ranges::all_of(rows, &JobRow::named_whole))
        return Error(Code::InvalidArgument, "an array can only be updated as a whole: give its number");
    for (const model::Run* last = nullptr; const auto& row : rows)
        if (std::exchange(last, row.run.get()) != row.run.get())
            DROVER_CHECK(update_run(call, *row.run, settings));
    return kExitOk;
}

}  // namespace drover::cli::slurm
