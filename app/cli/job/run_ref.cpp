// SPDX-License-Identifier: Apache-2.0
#include "cli/job/run_ref.h"

#include "base/number_list.h"
#include "base/strings.h"
#include "cli/framework/follow.h"
#include "model/json/json.h"
#include "model/run_usage.h"
#include "model/runs.h"

namespace drover::cli {

Result<RunRef> parse_run_ref(std::string_view text) {
    const size_t open = text.rfind('[');
    if (!text.ends_with(']') || open == std::string_view::npos) return RunRef{std::string(text), {}};
    auto indexes = parse_number_list(text.substr(open + 1, text.size() - open - 2));
    if (open == 0 || !indexes)
        return make_error(Code::InvalidArgument,
                          "invalid run {:?}: expected RUN, RUN[3] or RUN[0-9,12], with at most {} indexes",
                          text, kListedNumbersMax);
    return RunRef{std::string(text.substr(0, open)), std::move(*indexes)};
}

Result<model::Run> get_run(api::Client& client, const std::string& job_id, bool brief, uint64_t* index,
                           int64_t wait_ms) {
    api::QueryParams query;
    if (brief) query.emplace_back("brief", "true");
    if (index && *index > 0) {
        query.emplace_back("index", std::to_string(*index));
        query.emplace_back("wait", fmt::format("{}ms", wait_ms));
    }
    const auto get = [&] { return client.get("/v1/run/" + api::escape_segment(job_id), query); };
    // A command that follows a run outlasts an outage. A single lookup reports it at once.
    DROVER_TRY(const auto reply, index ? retry_while_unavailable(get) : get());
    model::Run run;
    DROVER_CHECK(model::json::decode(reply.body, run));
    if (index) *index = reply.index();
    return run;
}

Result<model::Run> select_indexes(model::Run run, const std::vector<int64_t>& indexes) {
    if (indexes.empty()) return run;
    google::protobuf::RepeatedPtrField<model::RunIndex> all;
    all.Swap(run.mutable_indexes());
    run.clear_counts();
    run.clear_usage();
    std::vector<bool> found(indexes.size());
    for (const auto& range : all)
        for (auto at = std::ranges::lower_bound(indexes, range.first());
             at != indexes.end() && *at <= range.last(); ++at) {
            auto& one = *run.add_indexes() = range;
            one.set_first(*at);
            one.set_last(*at);
            if (one.has_usage()) model::add_run_usage(*run.mutable_usage(), one.usage());
            ++(*run.mutable_counts())[one.status()];
            found[static_cast<size_t>(at - indexes.begin())] = true;
        }
    if (const auto lacking = std::find(found.begin(), found.end(), false); lacking != found.end())
        return make_error(Code::NotFound, "run {:?} has no index {}; see: drover job status {}", run.job_id(),
                          indexes[static_cast<size_t>(lacking - found.begin())], run.job_id());
    const auto first_with = [&](std::string_view status) {
        return std::ranges::find(run.indexes(), status, &model::RunIndex::status);
    };
    auto deciding = run.indexes().end();
    for (const auto status : {model::kRunRunning, model::kRunWaiting, model::kRunHeld})
        if (deciding == run.indexes().end()) deciding = first_with(status);
    for (const auto status : model::kRunOutcomes)
        if (deciding == run.indexes().end()) deciding = first_with(status);
    if (deciding == run.indexes().end()) deciding = run.indexes().begin();  // a status of a newer server
    run.set_status(deciding->status());
    run.set_ended(model::is_outcome(run.status()));
    run.clear_description();
    run.clear_exit_code();
    if (deciding->has_exit_code()) run.set_exit_code(deciding->exit_code());
    return run;
}

int exit_code_of(const model::Run& run) {
    constexpr int64_t kExitCodeMax = 255;
    if (run.status() == model::kRunSucceeded) return 0;
    if (run.status() == model::kRunTimedOut) return kExitTimedOut;
    const bool usable =
        run.status() == model::kRunFailed && run.exit_code() > 0 && run.exit_code() <= kExitCodeMax;
    return usable ? static_cast<int>(run.exit_code()) : kExitNoResult;
}

std::string describe_run(const model::Run& run) {
    const auto& status = run.status();
    if (status == model::kRunSucceeded) return status;
    if (status == model::kRunTimedOut) return "timed out";
    if (status == model::kRunFailed && run.exit_code() != 0) {
        // With several indexes, the description names the one that failed.
        const bool several =
            run.counts().size() > 1 || (run.counts().contains(status) && run.counts().at(status) > 1);
        return fmt::format("failed with exit code {}{}", run.exit_code(),
                           several && !run.description().empty() ? ": " + run.description() : "");
    }
    const std::string verb = status == model::kRunFailed ? "" : run.ended() ? "was " : "is ";
    return verb + status + (run.description().empty() ? "" : ": " + run.description());
}

std::string describe_counts(const model::Run& run) {
    std::vector<std::string> parts;
    const auto add = [&](std::string_view status) {
        if (const auto count = run.counts().find(std::string(status)); count != run.counts().end())
            parts.push_back(fmt::format("{} {}", count->second, status));
    };
    std::for_each(model::kRunOutcomes.rbegin(), model::kRunOutcomes.rend(), add);
    for (const auto status : {model::kRunRunning, model::kRunWaiting, model::kRunHeld}) add(status);
    return join(parts, ", ");
}

std::vector<std::pair<std::string, std::string>> run_facts(const model::Run& run) {
    std::vector<std::pair<std::string, std::string>> facts;
    if (!run.submitter().empty()) facts.emplace_back("Submitter", run.submitter());
    facts.emplace_back(run.ended() ? "Outcome" : "Progress", run.status());
    if (run.has_exit_code()) facts.emplace_back("Exit Code", std::to_string(run.exit_code()));
    if (!run.description().empty()) facts.emplace_back("Reason", run.description());
    facts.emplace_back("Indexes", describe_counts(run));
    if (run.number() != 0) facts.emplace_back("Run Number", std::to_string(run.number()));
    if (!run.array_values().empty()) facts.emplace_back("Array Values", run.array_values());
    if (!run.stopped_by().empty()) facts.emplace_back("Stopped By", run.stopped_by());
    if (!run.partition().empty()) facts.emplace_back("Partition", run.partition());
    for (const auto& change : run.changes())
        facts.emplace_back("Changed By",
                           fmt::format("{} ({}, {})", change.by(), change.action(),
                                       format_local_rfc3339(change.time() / kSecond * kSecond)));
    const auto& usage = run.usage();
    if (usage.memory_kills() > 0) facts.emplace_back("Memory Kills", std::to_string(usage.memory_kills()));
    if (usage.cpu_time() > 0) {
        facts.emplace_back("Peak Memory",
                           fmt::format("{} of {} MB", usage.peak_memory_mb(), run.memory_mb()));
        facts.emplace_back("CPU Time", format_duration(usage.cpu_time() / kMillisecond * kMillisecond));
    }
    return facts;
}

}  // namespace drover::cli
