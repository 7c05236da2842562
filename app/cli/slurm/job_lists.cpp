// SPDX-License-Identifier: Apache-2.0
// squeue and sacct.
#include <re2/re2.h>

#include "base/strings.h"
#include "cli/framework/resolver.h"
#include "cli/slurm/columns.h"
#include "cli/slurm/field_names.h"
#include "cli/slurm/job_fields.h"

namespace drover::cli::slurm {
namespace {

std::vector<std::string> listed_ids(const Options& options) {
    return options.has("jobs") ? std::vector{options.text("jobs")} : std::vector<std::string>();
}

Status check_listing(const Call& call) {
    if (!call.args.empty())
        return make_error(Code::InvalidArgument, "unexpected argument {:?}: name jobs with --jobs",
                          call.args[0]);
    return call.review();
}

Result<std::vector<Column>> queue_columns(const Options& options) {
    constexpr const char* kAllLetters =
        "%a|%b|%c|%d|%e|%f|%g|%h|%i|%j|%k|%l|%m|%n|%o|%p|%q|%r|%s|%t|%u|%v|%w|%x|%y|%z|%A|%B|%C|%D|%E|%F|%G|%"
        "H|%I|"
        "%J|%K|%L|%M|%N|%O|%P|%Q|%R|%S|%T|%U|%V|%W|%X|%Y|%Z";
    if (options.has("Format")) return parse_named_columns(options.text("Format"));
    std::string usual = "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R";
    if (options.has("long")) usual = "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R";
    if (options.has("start")) usual = "%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R";
    return parse_columns(options.text("format") == "%all" ? kAllLetters : options.text("format", usual));
}

// Returns Unix seconds.
Result<int64_t> time_bound(const Options& options, const std::string& name, const std::string& absent) {
    if (const auto time = parse_slurm_date(options.text(name, absent), Tense::Past)) return *time;
    return options.invalid(name, "a time such as 2027-01-31T08:00, today or now-2days");
}

class AccountingTable {
 public:
    explicit AccountingTable(const Options& options)
        : options_(options), parsable_(options.has("parsable") || options.has("parsable2")) {}

    Status add_column(const std::string& item) {
        std::string name, side, width;
        if (!RE2::FullMatch(item, R"(\s*([\w-]{2,})(?:%([+-]?)(\d{1,4}))?)", &name, &side, &width))
            return options_.invalid("format", "fields such as JobID,JobName%30");
        DROVER_TRY(const auto field, find_job_field(name));
        for (const auto& known : split(field.names.empty() ? kAccountingFieldNames : field.names, ' '))
            if (to_lower(known) == to_lower(name)) name = known;
        fields_.push_back(field);
        columns_.push_back({name, parsable_ ? 0 : parse_uint(width).value_or(field.accounting_width),
                            width.empty() ? !name.starts_with("JobID") : side != "-",
                            parsable_ ? options_.text("delimiter", "|") : " "});
        return {};
    }

    std::vector<std::string> lines(const std::vector<JobRow>& rows) {
        if (options_.has("parsable2")) columns_.back().suffix.clear();
        std::vector<std::string> out;
        if (!options_.has("noheader")) out.push_back(line([&](size_t at) { return columns_[at].field; }));
        if (!options_.has("noheader") && !parsable_)
            out.push_back(line([&](size_t at) { return std::string(columns_[at].width, '-'); }));
        FieldReader reader(FieldStyle::Accounting);
        for (const auto& row : rows)
            out.push_back(line([&](size_t at) {
                auto value = fields_[at].read(reader, row);
                const size_t width = columns_[at].width;
                return width > 0 && fmt::format("{:.{}}", value, width) != value
                           ? fmt::format("{:.{}}+", value, width - 1)
                           : value;
            }));
        return out;
    }

 private:
    std::string line(const std::function<std::string(size_t)>& value) const {
        std::string text;
        for (size_t at = 0; at < columns_.size(); ++at) text += columns_[at].cell(value(at));
        return text;
    }

    const Options& options_;
    const bool parsable_;
    std::vector<Column> columns_;
    std::vector<JobField> fields_;
};

}  // namespace

Result<int> squeue(Call& call) {
    const auto& options = call.options;
    DROVER_CHECK(check_listing(call));
    DROVER_TRY(const auto columns, queue_columns(options));
    std::vector<JobField> fields;
    std::string text;
    for (const auto& column : columns) {
        DROVER_TRY(const auto field, column.field.empty() ? JobField() : find_job_field(column.field));
        fields.push_back(field);
        text += column.cell(field.queue_heading.empty() ? to_upper(column.field)
                                                        : std::string(field.queue_heading));
    }
    const auto ids = listed_ids(options);
    api::QueryParams query = {{"unfinished", "true"}};
    if (options.has("states"))
        query = {{"ended_after", std::to_string(unix_now() / kSecond - kQueueMemorySeconds)}};
    FieldReader reader(FieldStyle::Queue);
    const auto shows_reason = [](const JobField& field) { return field.names.starts_with("Reason"); };
    if (ids.empty() && std::ranges::any_of(fields, shows_reason)) reader.prefetch_queue();
    DROVER_TRY(auto rows, select_jobs(options, ids, query));
    if (rows.empty() && options.list("jobs").size() == 1) {
        DROVER_TRY(const auto known, find_jobs(ids));
        if (known.empty()) return unknown_job();
    }
    if (!options.has("states")) std::erase_if(rows, std::mem_fn(&JobRow::ended));
    if (options.has("start") && !options.has("states"))
        std::erase_if(rows, [](const JobRow& row) { return row.state != "PENDING"; });
    if (!options.has("array")) merge_pending(rows);
    std::vector<const JobRow*> listed(rows.size());
    std::ranges::transform(rows, listed.begin(), [](const JobRow& row) { return &row; });
    std::ranges::stable_partition(listed, [](const JobRow* row) { return row->state == "PENDING"; });
    std::vector<std::string> lines;
    if (!options.has("noheader")) lines.push_back(text);
    for (const auto* row : listed) {
        auto& line = lines.emplace_back();
        for (size_t at = 0; at < columns.size(); ++at)
            line += columns[at].cell(fields[at].read ? fields[at].read(reader, *row) : "",
                                     !fields[at].queue_heading.starts_with("TIME"));
    }
    if (!lines.empty()) call.io.data_line(join(lines, "\n"));
    return kExitOk;
}

Result<int> sacct(Call& call) {
    const auto& options = call.options;
    DROVER_CHECK(check_listing(call));
    if (options.has("helpformat")) {
        call.io.data_line(join(split(kAccountingFieldNames, ' '), "\n"));
        return kExitOk;
    }
    AccountingTable table(options);
    auto items = options.list("format");
    if (items.empty())
        items = split(options.has("brief") ? "JobID,State,ExitCode"
                                           : "JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode",
                      ',');
    if (to_upper(items[0]) == "ALL") items = split(kAccountingFieldNames, ' ');
    for (const auto& item : items) DROVER_CHECK(table.add_column(item));
    DROVER_TRY(const int64_t since,
               time_bound(options, "starttime", options.has("jobs") ? "1971-01-01" : "today"));
    DROVER_TRY(const int64_t until, time_bound(options, "endtime", "now"));
    api::QueryParams query = {{"ended_after", std::to_string(std::max<int64_t>(0, since))}};
    if (!options.has("jobs") && !options.has("user") && !options.has("allusers"))
        query.emplace_back("mine", "true");
    DROVER_TRY(auto rows, select_jobs(options, listed_ids(options), query));
    if (options.text("endtime", "now") != "now")  // the servers' clock may be ahead
        std::erase_if(rows, [&](const JobRow& row) { return row.run->submit_time() / kSecond > until; });
    if (const auto lines = table.lines(rows); !lines.empty()) call.io.data_line(join(lines, "\n"));
    return kExitOk;
}

}  // namespace drover::cli::slurm
