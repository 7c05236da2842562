// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/options.h"

#include <algorithm>

#include "base/number_list.h"
#include "base/strings.h"

namespace drover::cli::slurm {
namespace {

struct Option {
    std::vector<std::string> names;
    bool needs_value = false, allows_value = false;
    const OptionRow* row = nullptr;
};

std::vector<Option> options_of(const OptionRow& row) {
    std::vector<Option> options;
    for (const auto& text : split(row.options, ' ')) {
        const size_t mark = text.find_first_of("=?");
        options.push_back(
            {split(text.substr(0, mark), ','), text.ends_with('='), mark != std::string::npos, &row});
    }
    return options;
}

// A long name can be shortened to a unique prefix.
Result<Option> find_option(std::string_view command, const std::string& name, bool is_long) {
    std::vector<Option> prefixed;
    for (const auto& row : option_table()) {
        if (!row_applies(row, command)) continue;
        for (auto& option : options_of(row)) {
            if (std::ranges::count(option.names, name) > 0 && is_long == (name.size() > 1)) return option;
            if (is_long && option.names[0].starts_with(name)) prefixed.push_back(std::move(option));
        }
    }
    if (prefixed.size() == 1) return prefixed[0];
    return make_error(Code::InvalidArgument, "{} option '{}{}': see {} --help",
                      prefixed.empty() ? "unrecognized" : "ambiguous", is_long ? "--" : "-", name, command);
}

Result<std::string> take_value(const Option& option, std::span<const std::string>& rest) {
    if (!option.needs_value) return std::string();
    if (rest.empty())
        return make_error(Code::InvalidArgument, "option '--{}' requires an argument", option.names[0]);
    return std::exchange(rest, rest.subspan(1)).front();
}

Result<std::vector<std::string>> directive_words(std::string_view line) {
    std::vector<std::string> words;
    bool in_word = false;
    char quote = 0;
    for (size_t at = 0; at < line.size() && (quote != 0 || line[at] != '#'); ++at) {
        const char c = line[at];
        if (quote == 0 && (c == ' ' || c == '\t')) {
            in_word = false;
            continue;
        }
        if (!std::exchange(in_word, true)) words.emplace_back();
        if (c == '\\' && at + 1 < line.size())
            words.back() += line[++at];
        else if (quote != 0 ? c == quote : c == '"' || c == '\'')
            quote = quote != 0 ? '\0' : c;
        else
            words.back() += c;
    }
    if (quote != 0) return Error(Code::InvalidArgument, "a quote is not closed");
    return words;
}

// Appends each number of "08-10,12" to each name. Returns nothing for invalid text.
std::vector<std::string> with_numbers(const std::vector<std::string>& names, std::string_view ranges) {
    std::vector<std::string> out;
    for (const auto& name : names)
        for (const auto& range : split(ranges, ',')) {
            const auto numbers = parse_number_list(range);
            if (!numbers || out.size() + numbers->size() > kListedNumbersMax) return {};
            for (const int64_t number : *numbers)
                out.push_back(fmt::format("{}{:0{}}", name, number,
                                          std::min({range.find('-'), range.size(), size_t{10}})));
        }
    return out;
}

}  // namespace

bool row_applies(const OptionRow& row, std::string_view command) {
    return row.commands == "all" || std::ranges::count(split(row.commands, ' '), command) > 0;
}

std::string_view handling_name(Handling handling) {
    constexpr std::array kNames = {"applied", "applied at submission", "ignored", "refused"};
    return kNames.at(static_cast<size_t>(handling));
}

std::vector<std::string> option_spellings(const OptionRow& row) {
    std::vector<std::string> out;
    for (const auto& option : options_of(row))
        out.push_back((option.names.back().size() == 1 ? "-" + option.names.back() + " --" : "--") +
                      option.names[0]);
    return out;
}

void Options::set(const std::string& name, Given given) {
    static const std::vector<std::vector<std::string>> kAlternatives = {
        {"requeue", "no-requeue"}, {"mem", "mem-per-cpu", "mem-per-gpu"}};
    for (const auto& names : kAlternatives)
        if (std::ranges::count(names, name) > 0)
            for (const auto& other : names) given_.erase(other);
    if (name == "jobs" && has(name))
        given_[name].value += "," + given.value;
    else
        given_[name] = std::move(given);
}

Status Options::parse_long(const std::string& word, std::span<const std::string>& rest) {
    const size_t equals = word.find('=');
    DROVER_TRY(const auto option, find_option(command_, word.substr(0, equals).substr(2), true));
    if (equals != std::string::npos && !option.allows_value)
        return make_error(Code::InvalidArgument, "option '--{}' takes no argument", option.names[0]);
    DROVER_TRY(auto value, equals == std::string::npos ? take_value(option, rest) : word.substr(equals + 1));
    set(option.names[0], {std::move(value), option.row});
    return {};
}

Status Options::parse_short(const std::string& word, std::span<const std::string>& rest) {
    for (size_t at = 1; at < word.size(); ++at) {
        DROVER_TRY(const auto option, find_option(command_, word.substr(at, 1), false));
        const bool attached = option.allows_value && at + 1 < word.size();
        DROVER_TRY(auto value, attached ? word.substr(at + 1) : take_value(option, rest));
        set(option.names[0], {std::move(value), option.row});
        if (attached) break;
    }
    return {};
}

Result<std::vector<std::string>> Options::parse(std::span<const std::string> words) {
    const bool takes_command = command_ == "sbatch" || command_ == "srun" || command_ == "salloc";
    std::vector<std::string> arguments;
    while (!words.empty() && (!takes_command || arguments.empty())) {
        const auto& word = std::exchange(words, words.subspan(1)).front();
        if (word == "--") break;
        if (word.size() < 2 || word[0] != '-')
            arguments.push_back(word);
        else
            DROVER_CHECK(word[1] == '-' ? parse_long(word, words) : parse_short(word, words));
    }
    arguments.insert(arguments.end(), words.begin(), words.end());
    return arguments;
}

Status Options::parse_directives(std::string_view script) {
    constexpr std::string_view kMark = "#SBATCH";
    size_t number = 0;
    bool in_header = true;
    for (const auto& line : split(script, '\n')) {
        const auto place = fmt::format("line {}", ++number);
        if (!trim(line).empty() && !trim(line).starts_with('#')) in_header = false;
        if (!in_header && line.find("<<") != std::string::npos) break;  // it may write another script
        if (!in_header && line.starts_with(kMark) && late_line_ == 0) late_line_ = number;
        if (!in_header || !line.starts_with(kMark)) continue;
        DROVER_TRY(const auto words, directive_words(line.substr(kMark.size())).context(place));
        DROVER_TRY(const auto rest, parse(words).context(place));
        if (!rest.empty())
            return make_error(Code::InvalidArgument, "{}: found {:?}, expected an option", place, rest[0]);
    }
    return {};
}

void Options::parse_variables(const std::map<std::string, std::string>& env) {
    static const std::map<std::string, std::string> kOtherNames = {{"timelimit", "time"},
                                                                   {"array-inx", "array"},
                                                                   {"mem-per-node", "mem"},
                                                                   {"users", "user"},
                                                                   {"format2", "Format"}};
    const auto prefix = to_upper(command_) + "_";
    for (const auto& [variable, value] : env) {
        if (!variable.starts_with(prefix) || value.empty()) continue;
        auto name = replace_all(to_lower(variable.substr(prefix.size())), "_", "-");
        if (kOtherNames.contains(name)) name = kOtherNames.at(name);
        if (name == "segment") continue;  // Slurm does not read such a variable, and it could block a job
        if (const auto option = find_option(command_, name, true); option && option->names[0] == name)
            set(name, {value, option->row});
    }
}

void Options::override_with(const Options& other) {
    for (const auto& [name, given] : other.given_) set(name, given);
}

Result<std::vector<std::string>> Options::review(bool is_step) const {
    std::vector<std::string> warnings;
    if (late_line_ != 0)
        warnings.push_back(
            fmt::format("#SBATCH in line {} is ignored, because it follows a command.", late_line_));
    for (const auto& [name, given] : given_) {
        const auto& row = *given.row;
        if (row.handling == Handling::Refused)
            return make_error(Code::InvalidArgument, "--{} is not supported. {}", name, row.note);
        if (valid_utf8(given.value) != given.value) return invalid(name, "UTF-8 text");
        if (row.handling == Handling::Ignored)
            warnings.push_back(fmt::format("--{} is ignored. {}", name, row.note));
        if (row.handling == Handling::AtSubmission && is_step)
            warnings.push_back(fmt::format("--{} is ignored inside a job.", name));
    }
    if (text("mpi", "none") != "none" && !text("mpi").starts_with("pmi"))
        return invalid("mpi", "none or pmi2");
    if (is_step && has("container-image"))
        return Error(
            Code::InvalidArgument,
            "--container-image applies only to a whole job: move it to an #SBATCH line, and drop srun");
    if (text("clusters", "all") != "all" && text("clusters") != "drover")
        return invalid("clusters", "all or drover");
    if (text("open-mode", "append") != "append" && text("open-mode") != "truncate")
        return invalid("open-mode", "append or truncate");
    return warnings;
}

std::string Options::text(const std::string& name, const std::string& absent) const {
    return has(name) ? given_.at(name).value : absent;
}

std::vector<std::string> Options::list(const std::string& name) const {
    auto items = split(text(name), ',');
    std::erase(items, "");
    return items;
}

Result<int64_t> Options::count(const std::string& name) const {
    constexpr int64_t kCountMax = 100'000;
    if (!has(name)) return 0;
    const auto value = text(name);
    const int64_t number = parse_int(name == "nodes" ? value.substr(0, value.find('-')) : value).value_or(0);
    if (number < 1 || number > kCountMax)
        return invalid(name, fmt::format("a number from 1 to {}", kCountMax));
    return number;
}

Error Options::invalid(const std::string& name, std::string_view expected) const {
    return make_error(Code::InvalidArgument, "--{} is {:?}, expected {}", name, text(name), expected);
}

Result<std::vector<std::string>> expand_host_list(std::string_view list) {
    constexpr size_t kNameBytesMax = 255;
    std::vector<std::string> all, current = {""};
    for (size_t at = 0; at <= list.size(); ++at) {
        if (at == list.size() || list[at] == ',' || list[at] == ' ' || list[at] == '\n') {
            if (!current[0].empty()) all.insert(all.end(), current.begin(), current.end());
            current = {""};
        } else if (list[at] == '[') {
            const size_t first = at + 1;
            at = list.find(']', at);
            current =
                with_numbers(current, at == std::string_view::npos ? "-" : list.substr(first, at - first));
        } else {
            for (auto& name : current) name += list[at];
        }
        if (current.empty() || current[0].size() > kNameBytesMax || all.size() > kListedNumbersMax)
            return make_error(Code::InvalidArgument,
                              "invalid host list {:?}: expected at most {} names, as in gpu[01-04,07],login",
                              list, kListedNumbersMax);
    }
    return all;
}

}  // namespace drover::cli::slurm
