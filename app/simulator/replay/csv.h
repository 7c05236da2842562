// SPDX-License-Identifier: Apache-2.0
// Reads CSV as spreadsheets save it: UTF-8 or UTF-16, any common delimiter, line ending and number format,
// with title rows, empty rows and extra columns.
#pragma once
#include <functional>
#include <vector>

#include "base/result.h"

namespace drover::server::replay {

// Cells are addressed by column name. Errors name the line and the column.
class CsvRow {
 public:
    CsvRow(const std::vector<std::string>& header, const std::vector<std::string>& cells, size_t line,
           char delimiter)
        : header_(header), cells_(cells), line_(line), delimiter_(delimiter) {}

    const std::vector<std::string>& header() const { return header_; }
    // Returns the trimmed cell, or an empty string if the file has no such column.
    std::string_view text(std::string_view column) const;
    Result<int64_t> integer(std::string_view column, int64_t min, int64_t max) const;
    Result<double> number(std::string_view column, int64_t min, int64_t max) const;
    // Reads [D-]HH:MM:SS or a number of seconds, which may have a fraction, and returns nanoseconds.
    Result<int64_t> duration(std::string_view column, int64_t seconds_max) const;
    // Reads a date that begins with the year, or a duration since any moment, and returns nanoseconds. A date
    // without a time zone counts as UTC.
    Result<int64_t> time(std::string_view column, int64_t seconds_max) const;
    Error invalid(std::string_view column, std::string_view expected) const;

 private:
    size_t position(std::string_view column) const;

    const std::vector<std::string>& header_;
    const std::vector<std::string>& cells_;
    size_t line_;
    char delimiter_;
};

struct CsvColumns {
    std::vector<std::string> required, optional;
};

// Returns true if one of the first rows has all these column names.
bool has_csv_header(std::string_view bytes, const std::vector<std::string>& names);

// Calls `visit` for each row below the header, which is the first row with all required columns. Fails if
// there is no such row.
Status read_csv(std::string_view bytes, const CsvColumns& columns,
                const std::function<Status(const CsvRow&)>& visit);

}  // namespace drover::server::replay
