// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/job_rows.h"

#include <re2/re2.h>

#include <set>

#include "api/client/media_types.h"
#include "base/number_list.h"
#include "base/strings.h"
#include "cli/framework/follow.h"
#include "cli/framework/support.h"
#include "cli/submit/run_spec.h"
#include "model/runs.h"
#include "proto/cluster/runs.pb.h"

namespace drover::cli::slurm {
namespace {

struct StateName {
    std::string_view status, name, code;
};
// Those without a status are accepted in filters.
constexpr auto kStates = std::to_array<StateName>({
    {model::kRunWaiting, "PENDING", "PD"},
    {model::kRunHeld, "PENDING", "PD"},
    {model::kRunRunning, "RUNNING", "R"},
    {model::kRunSucceeded, "COMPLETED", "CD"},
    {model::kRunFailed, "FAILED", "F"},
    {model::kRunTimedOut, "TIMEOUT", "TO"},
    {model::kRunPreempted, "PREEMPTED", "PR"},
    {model::kRunInterrupted, "NODE_FAIL", "NF"},
    {model::kRunCancelled, "CANCELLED", "CA"},
    {model::kRunSkipped, "CANCELLED", "CA"},
    {"", "OUT_OF_MEMORY", "OOM"},
    {"", "COMPLETING", "CG"},
    {"", "CONFIGURING", "CF"},
    {"", "SUSPENDED", "S"},
    {"", "REQUEUED", "RQ"},
    {"", "BOOT_FAIL", "BF"},
    {"", "DEADLINE", "DL"},
    {"", "RESV_DEL_HOLD", "RD"},
    {"", "REQUEUE_FED", "RF"},
    {"", "REQUEUE_HOLD", "RH"},
    {"", "RESIZING", "RS"},
    {"", "REVOKED", "RV"},
    {"", "SIGNALING", "SI"},
    {"", "SPECIAL_EXIT", "SE"},
    {"", "STAGE_OUT", "SO"},
    {"", "STOPPED", "ST"},
});

void describe_row(JobRow& row) {
    auto& result = row.result;
    const auto& status = result.status();
    const auto* known = std::ranges::find(kStates, status, &StateName::status);
    row.state = known == kStates.end() ? "FAILED" : known->name;
    if (result.usage().memory_kills() > 0 && status == model::kRunFailed) row.state = "OUT_OF_MEMORY";
    if (status.empty()) row.state = "";
    if (row.state == "RUNNING" && result.starting()) row.state = "PENDING";
    if (result.task_start_time() != 0) result.set_start_time(result.task_start_time());
    const bool ended_with_run =
        result.attempts() == 0 && status == row.run->status() && status != model::kRunSucceeded;
    if (ended_with_run && result.finish_time() == 0) result.set_finish_time(row.run->finish_time());
    if (!row.ended()) result.clear_finish_time();
    if (row.state != "PENDING") return;
    result.clear_start_time();  // of an attempt before a requeue
    row.nodes.clear();
}

void add_allocation(JobRow& row, const model::RunIndex& index) {
    if (!index.node_name().empty()) row.nodes.push_back(index.node_name());
    if (!index.alloc_id().empty()) row.alloc_ids.push_back(index.alloc_id());
}

JobRow whole_row(const RunPtr& run) {
    JobRow row;
    row.run = run;
    auto& result = row.result;
    result.set_status(run->status());
    result.set_exit_code(run->exit_code());
    result.set_start_time(run->start_time());
    result.set_finish_time(run->finish_time());
    if (!run->indexes().empty() && (run->gang() || run->indexes_size() == 1)) {  // rank 0 has the command
        result.set_starting(run->indexes(0).starting());
        result.set_task_start_time(run->indexes(0).task_start_time());
    }
    if (run->has_usage()) *result.mutable_usage() = run->usage();
    for (const auto& index : run->indexes()) {
        add_allocation(row, index);
        result.set_attempts(std::max(result.attempts(), index.attempts()));
    }
    return row;
}

bool omits_unsuccessful_indexes(const model::Run& run) {
    int64_t unlisted = 0;
    for (const auto& [status, count] : run.counts()) unlisted += status == model::kRunSucceeded ? 0 : count;
    for (const auto& range : run.indexes())
        unlisted -= range.status() == model::kRunSucceeded ? 0 : range.last() - range.first() + 1;
    return unlisted > 0;
}

struct JobIds {
    std::set<uint64_t> numbers;
    std::map<uint64_t, std::set<int64_t>> values;  // by the array's number
};

Result<JobIds> parse_job_ids(const std::vector<std::string>& ids) {
    static const RE2 kId(R"((\d+)(?:_(\d+)|_\[([\d,:-]+)(?:%\d+)?\])?(?:\.batch)?(?:,|$))");
    JobIds out;
    for (const auto& id : ids) {
        re2::StringPiece rest(id);
        do {
            uint64_t number = 0;
            std::string one, several;
            const bool matches = RE2::Consume(&rest, kId, &number, &one, &several);
            const auto values = parse_number_list(one + several);
            if (!matches || (!values && one != several))
                return make_error(Code::InvalidArgument,
                                  "Invalid job id {:?}: expected a number, as in 12, 12_3 or 12_[3-5]", id);
            if (values)
                out.values[number].insert(values->begin(), values->end());
            else
                out.numbers.insert(number);
        } while (!rest.empty());
    }
    return out;
}

Result<std::set<std::string_view>> selected_states(const Options& options) {
    const std::string option = options.has("states") ? "states" : "state";
    std::set<std::string_view> states;
    for (const auto& text : options.list(option)) {
        const auto name = to_upper(text);
        if (name == "ALL") return std::set<std::string_view>();
        const auto* known = std::ranges::find_if(
            kStates, [&](const auto& one) { return one.name == name || one.code == name; });
        if (known == kStates.end()) return options.invalid(option, "states such as PENDING, R or all");
        states.insert(known->name);
    }
    return states;
}

}  // namespace

std::string JobRow::array_text() const {
    int64_t size = 0;
    for (const auto& [status, count] : run->counts()) size += count;
    return format_number_list(values) + (values.size() > 1 && run->max_concurrent() < size
                                             ? fmt::format("%{}", run->max_concurrent())
                                             : "");
}

std::string JobRow::id() const {
    if (values.empty()) return std::to_string(run->number());
    return values.size() == 1 ? fmt::format("{}_{}", run->number(), values[0])
                              : fmt::format("{}_[{}]", run->number(), array_text());
}

Result<std::vector<RunPtr>> list_runs(api::Client& client, api::QueryParams query) {
    query.emplace_back("per_page", "100000");
    const std::string protobuf(api::kProtobufMediaType);
    DROVER_TRY(auto reply, retry_while_unavailable([&] {
                   return client.ask("GET", "/v1/runs", query, {{"accept", protobuf}});
               }));
    const auto arena = std::make_shared<google::protobuf::Arena>();
    auto& list = *google::protobuf::Arena::CreateMessage<cluster::RunListResponse>(arena.get());
    if (reply.headers["content-type"] != protobuf) {
        auto add = [&]() -> google::protobuf::Message& { return *list.add_runs(); };
        DROVER_CHECK(
            model::json::decode_list(reply.body, add).context("failed to decode the server's response"));
    } else if (!list.ParseFromString(reply.body)) {
        return Error(Code::Internal, "failed to decode the server's response");
    }
    std::vector<RunPtr> runs;
    runs.reserve(static_cast<size_t>(list.runs_size()));
    for (const auto& run : list.runs()) runs.emplace_back(arena, &run);
    return runs;
}

std::vector<JobRow> rows_of(const RunPtr& run) {
    std::vector<JobRow> rows;
    const auto& ranges = run->indexes();
    if (run->max_concurrent() == 0 || (!ranges.empty() && ranges[0].group() != ranges.rbegin()->group())) {
        rows.push_back(whole_row(run));
    } else {
        for (const auto& [status, count] : run->counts())
            rows.resize(rows.size() + static_cast<size_t>(count));
        const auto values = parse_number_list(run->array_values()).value_or(std::vector<int64_t>());
        const bool lacks_failures = omits_unsuccessful_indexes(*run);
        auto range = ranges.begin();
        for (int64_t index = 0; auto& row : rows) {
            while (range != ranges.end() && range->last() < index) ++range;
            row.run = run;
            // A large record omits successful indexes, and then the last of the others.
            const bool is_cut = lacks_failures && range == ranges.end();
            row.result.set_status(is_cut ? "" : std::string(model::kRunSucceeded));
            if (range != ranges.end() && range->first() <= index) row.result = *range;
            add_allocation(row, row.result);
            row.values = {index < std::ssize(values) ? values[static_cast<size_t>(index)] : index};
            row.indexes = {index++};
        }
    }
    for (auto& row : rows) describe_row(row);
    return rows;
}

Result<std::vector<JobRow>> find_jobs(const std::vector<std::string>& ids, api::QueryParams query) {
    constexpr size_t kNumbersBytesMax = 4000;  // for a URL; more are filtered here
    DROVER_TRY(auto wanted, parse_job_ids(ids));
    std::string numbers;
    for (const uint64_t number : wanted.numbers) numbers += fmt::format(",{}", number);
    for (const auto& [number, values] : wanted.values) numbers += fmt::format(",{}", number);
    if (!numbers.empty() && numbers.size() < kNumbersBytesMax)
        query.emplace_back("numbers", numbers.substr(1));
    query.emplace_back("indexes", "true");
    DROVER_TRY(auto client, connect_to("*"));
    DROVER_TRY(auto runs, list_runs(client, std::move(query)));
    std::map<uint64_t, RunPtr> latest;  // a job has a record for each time that it ran
    for (auto& run : runs)
        if (run->number() != 0) latest.try_emplace(run->number(), std::move(run));
    std::vector<JobRow> rows;
    rows.reserve(latest.size());
    for (const auto& [number, run] : latest)
        for (auto& row : rows_of(run)) {
            row.named_whole = ids.empty() || wanted.numbers.contains(number);
            if (row.named_whole || wanted.numbers.contains(row.number()) ||
                (!row.values.empty() && wanted.values[number].contains(row.values[0])))
                rows.push_back(std::move(row));
        }
    return rows;
}

Result<std::vector<JobRow>> select_jobs(const Options& options, const std::vector<std::string>& ids,
                                        api::QueryParams query) {
    // An empty shell variable must not select everything.
    for (const char* name : {"user", "name", "state", "partition", "account"})
        if (options.has(name) && options.list(name).empty())
            return options.invalid(name, "at least one name");
    const auto users = options.list("user");
    if (options.has("me") || std::ranges::count(users, local_login_name()) > 0)
        query.emplace_back("mine", "true");
    if (!users.empty()) query.emplace_back("submitters", join(users, ","));
    if (options.has("name")) query.emplace_back("names", options.text("name"));
    DROVER_TRY(const auto states, selected_states(options));
    DROVER_TRY(const auto nodes, expand_host_list(options.text("nodelist")));
    const auto pools = options.list("partition");
    auto accounts = options.list(options.has("accounts") ? "accounts" : "account");
    std::ranges::transform(accounts, accounts.begin(), namespace_of_account);
    const auto lacks = [](const auto& list, const auto& item) {
        return !list.empty() && std::ranges::count(list, item) == 0;
    };
    DROVER_TRY(auto rows, find_jobs(ids, std::move(query)));
    std::erase_if(rows, [&](const JobRow& row) {
        return lacks(states, row.state) ||
               (!pools.empty() &&
                std::ranges::all_of(split(row.partition(), ','), std::bind_front(lacks, pools))) ||
               lacks(accounts, row.run->namespace_()) ||
               (!nodes.empty() && std::ranges::find_first_of(nodes, row.nodes) == nodes.end());
    });
    return rows;
}

void merge_pending(std::vector<JobRow>& rows) {
    auto end = rows.begin();
    JobRow* pending = nullptr;  // the last such row that is kept
    for (auto& row : rows) {
        if (pending && pending->run == row.run && row.state == "PENDING" &&
            pending->result.status() == row.result.status()) {
            pending->indexes.push_back(row.indexes[0]);
            pending->values.push_back(row.values[0]);
            continue;
        }
        auto& kept = *end++;
        if (&kept != &row) kept = std::move(row);
        if (kept.state == "PENDING") pending = &kept;
    }
    rows.erase(end, rows.end());
}

std::string_view short_state(std::string_view state) {
    return state.empty() ? state : std::ranges::find(kStates, state, &StateName::name)->code;
}

Error unknown_job() {
    return {Code::NotFound, "Invalid job id specified"};
}

}  // namespace drover::cli::slurm
