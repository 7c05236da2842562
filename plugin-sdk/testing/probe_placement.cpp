// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/probe_placement.h"

#include <algorithm>

#include "base/strings.h"

namespace drover::sdk::testing {
namespace {

constexpr char kShellSeparators[] = " \t\n;&|()";

struct SleepWord {
    Value* owner;
    size_t begin, end;
};

void find_sleep_words(Value& value, std::vector<SleepWord>& found) {
    if (Value::List* list = value.as_list())
        for (Value& item : *list) find_sleep_words(item, found);
    if (Value::Map* map = value.as_map())
        for (auto& [key, item] : *map) find_sleep_words(item, found);
    const std::string* text = value.as_string();
    for (size_t begin = 0, end = 0; text && begin < text->size(); begin = end + 1) {
        end = std::min(text->find_first_of(kShellSeparators, begin), text->size());
        const std::string word = text->substr(begin, end - begin);
        if (word == "sleep" || word == "/bin/sleep" || word == "/usr/bin/sleep")
            found.push_back({&value, begin, end});
    }
}

// Collects the numbers that end a list of strings.
void find_durations(Value& value, std::vector<Value*>& found) {
    if (Value::Map* map = value.as_map())
        for (auto& [key, item] : *map) find_durations(item, found);
    Value::List* list = value.as_list();
    if (!list || list->empty()) return;
    for (Value& item : *list) find_durations(item, found);
    if (const std::string* text = list->back().as_string(); text && parse_uint(*text))
        found.push_back(&list->back());
}

}  // namespace

bool replace_sleep_argument(Value& config, const std::string& argument) {
    Value copy = config;
    std::vector<Value*> durations;
    find_durations(config, durations);
    if (durations.size() != 1 || replace_sleep(copy, "") != SleepUse::Command) return false;
    *durations.front() = argument;
    return true;
}

std::optional<SleepUse> replace_sleep(Value& config, const std::string& program) {
    std::vector<SleepWord> words;
    find_sleep_words(config, words);
    if (words.empty()) return std::nullopt;
    const auto [owner, begin, end] = words.back();
    const std::string before = owner->as_string()->substr(0, begin), after = owner->as_string()->substr(end);
    *owner = before + program + after;
    if (before.empty() && after.empty()) return SleepUse::Command;
    return trim(before).ends_with("exec") ? SleepUse::AfterExec : SleepUse::InScript;
}

}  // namespace drover::sdk::testing
