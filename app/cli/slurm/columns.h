// SPDX-License-Identifier: Apache-2.0
// The output formats of squeue and sinfo, such as "%.18i %j", and Slurm's ways to write times. Pure.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::cli::slurm {

struct Column {
    std::string field;  // empty for literal text
    size_t width = 0;   // 0: as needed
    bool right = false;
    std::string suffix = {};

    std::string cell(std::string_view value, bool cuts = true) const;
};
Result<std::vector<Column>> parse_columns(std::string_view format);
// Parses the value of --Format, such as "JobID,Name:.30".
Result<std::vector<Column>> parse_named_columns(std::string_view format);

// "1-02:03:04"; the short form omits leading zeros, as in "3:04".
std::string slurm_duration(int64_t ns, bool is_short);
std::string slurm_time(int64_t unix_ns, std::string_view absent);  // in the local zone

// Parses a time such as 2027-01-31T08:00, 16:00, tomorrow or now+2hours, and returns Unix seconds. With
// `Tense::Future`, a time of day that has passed means tomorrow's.
enum class Tense : uint8_t { Past, Future };
std::optional<int64_t> parse_slurm_date(const std::string& text, Tense tense);

}  // namespace drover::cli::slurm
