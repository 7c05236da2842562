// SPDX-License-Identifier: Apache-2.0
// The options of Slurm's commands: one table that decides how each is handled, and its parser.
#pragma once
#include <map>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::cli::slurm {

enum class Handling {
    Applied,
    AtSubmission,  // ignored with a warning by an srun inside a job
    Ignored,       // with a warning
    Refused,
};

struct OptionRow {
    std::string_view commands;  // separated by spaces
    // Separated by spaces, each as "long,alias,l". A final "=" requires a value, and "?" allows one.
    std::string_view options;
    Handling handling;
    std::string_view note;
};
std::span<const OptionRow> option_table();
// Returns the row's options as users write them, such as "-N --nodes".
std::vector<std::string> option_spellings(const OptionRow& row);
std::string_view handling_name(Handling handling);
bool row_applies(const OptionRow& row, std::string_view command);

// A command's options, by their first long name.
class Options {
 public:
    explicit Options(std::string command) : command_(std::move(command)) {}

    // Returns the arguments. Later values replace earlier ones, except that --jobs accumulates.
    Result<std::vector<std::string>> parse(std::span<const std::string> words);
    Status parse_directives(std::string_view script);                     // its #SBATCH lines
    void parse_variables(const std::map<std::string, std::string>& env);  // such as SBATCH_ACCOUNT
    void override_with(const Options& other);
    // Fails for a refused option, and returns a warning for each ignored one.
    Result<std::vector<std::string>> review(bool is_step) const;

    bool has(const std::string& name) const { return given_.contains(name); }
    std::string text(const std::string& name, const std::string& absent = "") const;
    std::vector<std::string> list(const std::string& name) const;  // separated by commas
    Result<int64_t> count(const std::string& name) const;          // positive; 0 if absent
    Error invalid(const std::string& name, std::string_view expected) const;

 private:
    struct Given {
        std::string value;
        const OptionRow* row = nullptr;
    };
    void set(const std::string& name, Given given);
    // Both may take their value from `rest`.
    Status parse_long(const std::string& word, std::span<const std::string>& rest);
    Status parse_short(const std::string& word, std::span<const std::string>& rest);

    std::string command_;
    size_t late_line_ = 0;  // of the first directive after a command
    std::map<std::string, Given> given_;
};

// Expands a list such as "gpu[08-10,12],login".
Result<std::vector<std::string>> expand_host_list(std::string_view list);

}  // namespace drover::cli::slurm
