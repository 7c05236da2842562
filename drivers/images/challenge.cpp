// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/challenge.h"

#include <algorithm>

#include "base/strings.h"

namespace drover::drivers::images {
namespace {

void skip_any_of(std::string_view& text, std::string_view characters) {
    text.remove_prefix(std::min(text.find_first_not_of(characters), text.size()));
}

std::string take_until(std::string_view& text, std::string_view delimiters) {
    std::string word(text.substr(0, text.find_first_of(delimiters)));
    text.remove_prefix(word.size());
    return word;
}

std::string take_parameter_value(std::string_view& text) {
    if (!text.starts_with('"')) return take_until(text, ", \t");
    std::string value;
    size_t at = 1;
    for (; at < text.size() && text[at] != '"'; ++at) {
        if (text[at] == '\\' && at + 1 < text.size()) ++at;
        value += text[at];
    }
    text.remove_prefix(std::min(at + 1, text.size()));
    return value;
}

}  // namespace

std::vector<Challenge> parse_challenges(std::string_view header) {
    std::vector<Challenge> challenges;
    for (skip_any_of(header, ", \t"); !header.empty(); skip_any_of(header, ", \t")) {
        std::string name = to_lower(take_until(header, "=, \t"));
        skip_any_of(header, " \t");
        if (!header.starts_with('=')) {
            challenges.push_back({std::move(name), {}});
            continue;
        }
        skip_any_of(header, "= \t");
        std::string value = take_parameter_value(header);
        if (!challenges.empty()) challenges.back().parameters.emplace(std::move(name), std::move(value));
    }
    return challenges;
}

}  // namespace drover::drivers::images
