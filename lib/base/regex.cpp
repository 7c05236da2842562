// SPDX-License-Identifier: Apache-2.0
#include "base/regex.h"

#include <re2/re2.h>

#include "base/clock.h"
#include "base/strings.h"
#include "base/unicode.h"

namespace drover {
namespace {

using Groups = std::vector<re2::StringPiece>;

void expand_groups(std::string_view replacement, const re2::RE2& pattern, const Groups& groups,
                   size_t bytes_max, std::string& out) {
    const auto& names = pattern.NamedCapturingGroups();
    for (size_t i = 0; i < replacement.size() && out.size() <= bytes_max; ++i) {
        if (replacement[i] != '$' || i + 1 >= replacement.size()) {
            out += replacement[i];
            continue;
        }
        if (replacement[i + 1] == '$') {
            out += '$';
            ++i;
            continue;
        }
        const bool braces = replacement[i + 1] == '{';
        const size_t from = i + (braces ? 2 : 1);
        size_t to = from;
        while (to < replacement.size() &&
               (std::isalnum(static_cast<unsigned char>(replacement[to])) || replacement[to] == '_'))
            ++to;
        const std::string name(replacement.substr(from, to - from));
        if (name.empty() || (braces && (to >= replacement.size() || replacement[to] != '}'))) {
            out += '$';
            continue;
        }
        auto number = parse_int(name);
        const auto named = names.find(name);
        if (!number && named != names.end()) number = named->second;
        if (number && *number >= 0 && static_cast<size_t>(*number) < groups.size()) {
            const auto& group = groups[static_cast<size_t>(*number)];
            out.append(group.data() ? group.data() : "", group.size());
        }
        i = braces ? to : to - 1;
    }
}

// Estimates the cost of compiling a pattern, as a number of instructions to charge to a RegexBudget. It
// counts two costs that RE2's own memory limit misses: building Unicode classes, and flattening optional
// items. The latter is quadratic in the number of items, and x{0,1000} alone has a thousand.
uint64_t parsing_cost(std::string_view pattern) {
    constexpr uint64_t kClassCost = 500, kPairsPerInstruction = 500, kRepeatMax = 1000;
    uint64_t classes = 0, repeats = 0, number = 0, count = 0;
    char before = 0;
    for (const char c : pattern) {
        if (before == '\\' && (c == 'p' || c == 'P')) ++classes;
        if (c == '?' || c == '*') ++repeats;
        if (c == '}') repeats += count;
        const bool digit = c >= '0' && c <= '9';
        number = digit ? std::min(number * 10 + static_cast<uint64_t>(c - '0'), kRepeatMax) : 0;
        // Keep the previous number at a comma, so that "{n,}" counts as n repeats.
        if (c != ',') count = number;
        before = c;
    }
    repeats = std::min(repeats, RegexBudget::kInstructionsMax);
    return pattern.size() + classes * kClassCost + repeats * repeats / kPairsPerInstruction;
}

// Returns the compiled pattern's size, scaled up for its capture groups: they slow down a search, because
// each search state carries their positions.
uint64_t weighted_size(const re2::RE2& pattern) {
    constexpr uint64_t kGroupsPerInstruction = 16;
    return static_cast<uint64_t>(pattern.ProgramSize()) *
           (1 + static_cast<uint64_t>(pattern.NumberOfCapturingGroups()) / kGroupsPerInstruction);
}

}  // namespace

Status RegexBudget::spend(uint64_t instructions) {
    spent_ += instructions;
    if (spent_ <= kInstructionsMax) return {};
    return make_error(Code::ResourceExhausted,
                      "regular expressions exceed the limit of {} instructions: use fewer or simpler ones",
                      kInstructionsMax);
}

Result<Regex> RegexBudget::compile(std::string_view pattern) {
    constexpr int64_t kMemoryMaxMb = 2;
    const uint64_t estimate = parsing_cost(pattern);
    DROVER_CHECK(spend(estimate));
    re2::RE2::Options options;
    options.set_log_errors(false);
    options.set_max_mem(kMemoryMaxMb << 20);
    auto compiled =
        std::make_shared<const re2::RE2>(re2::StringPiece(pattern.data(), pattern.size()), options);
    if (compiled->error_code() == re2::RE2::ErrorPatternTooLarge)
        return make_error(Code::ResourceExhausted,
                          "a regular expression exceeds the limit of {} MiB when compiled: use smaller "
                          "repeat counts",
                          kMemoryMaxMb);
    if (!compiled->ok()) return make_error(Code::InvalidArgument, "{}", compiled->error());
    DROVER_CHECK(spend(std::max(weighted_size(*compiled), estimate) - estimate));
    Regex out;
    out.pattern_ = std::move(compiled);
    return out;
}

Result<Regex> Regex::compile(std::string_view pattern) {
    return RegexBudget().compile(pattern);
}

uint64_t Regex::search_steps(size_t text_bytes) const {
    return weighted_size(*pattern_) * text_bytes;
}

Status Regex::check_search(std::string_view text) const {
    if (search_steps(text.size()) <= kSearchStepsMax) return {};
    return make_error(Code::ResourceExhausted,
                      "the text has {} bytes, the limit for this regular expression is {}: use a simpler one",
                      text.size(), kSearchStepsMax / search_steps(1));
}

std::string Regex::quote(std::string_view text) {
    constexpr std::string_view kSpecial = "\\.+*?()|[]{}^$";
    std::string out;
    for (const char c : text) {
        if (kSpecial.find(c) != kSpecial.npos) out += '\\';
        out += c;
    }
    return out;
}

Result<bool> Regex::matches(std::string_view text) const {
    DROVER_CHECK(check_search(text));
    return re2::RE2::PartialMatch(re2::StringPiece(text.data(), text.size()), *pattern_);
}

template <class Each>
Status Regex::each(std::string_view text, int64_t count, const Limits& limits, Each&& each) const {
    DROVER_CHECK(check_search(text));
    const re2::StringPiece whole(text.data(), text.size());
    Groups groups(static_cast<size_t>(pattern_->NumberOfCapturingGroups()) + 1);
    const int64_t began = thread_cpu_now();
    size_t last_end = std::string_view::npos;
    for (size_t at = 0; count != 0 && at <= text.size();) {
        if (!pattern_->Match(whole, at, text.size(), re2::RE2::UNANCHORED, groups.data(),
                             static_cast<int>(groups.size())))
            break;
        const auto from = static_cast<size_t>(groups[0].data() - text.data());
        const auto to = from + groups[0].size();
        // Skip an empty match directly after a match. Otherwise "/*$" would match twice at the end of "dir/".
        if (from < to || from != last_end) {
            if (!each(groups, from, to))
                return make_error(Code::ResourceExhausted, "the result is too large: the limit is {} bytes",
                                  limits.bytes_max);
            if (count > 0) --count;
        }
        last_end = to;
        at = from < to ? to : to + (to < text.size() ? next_code_point(text, to).length : 1);
        if (thread_cpu_now() - began > limits.cpu_ns_max)
            return make_error(Code::ResourceExhausted,
                              "the pattern takes too long on this text: the limit is {}",
                              format_duration(limits.cpu_ns_max));
    }
    return {};
}

Result<std::vector<Regex::Span>> Regex::find(std::string_view text, int64_t count,
                                             const Limits& limits) const {
    std::vector<Span> out;
    DROVER_CHECK(each(text, count, limits, [&](const Groups&, size_t from, size_t to) {
        out.push_back({from, to});
        return out.size() * sizeof(Span) <= limits.bytes_max;
    }));
    return out;
}

template <class Expand>
Result<std::string> Regex::replaced(std::string_view text, const Limits& limits, Expand&& expand) const {
    std::string out;
    size_t copied = 0;
    DROVER_CHECK(each(text, -1, limits, [&](const Groups& groups, size_t from, size_t to) {
        out += text.substr(copied, from - copied);
        expand(groups, out);
        copied = to;
        return out.size() <= limits.bytes_max;
    }));
    return out + std::string(text.substr(copied));
}

Result<std::string> Regex::replace(std::string_view text, std::string_view replacement,
                                   const Limits& limits) const {
    return replaced(text, limits, [&](const Groups& groups, std::string& out) {
        expand_groups(replacement, *pattern_, groups, limits.bytes_max, out);
    });
}

Result<std::string> Regex::replace_literally(std::string_view text, std::string_view replacement,
                                             const Limits& limits) const {
    return replaced(text, limits, [&](const Groups&, std::string& out) { out += replacement; });
}

}  // namespace drover
