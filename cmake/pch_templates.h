// SPDX-License-Identifier: Apache-2.0
// The template specializations that most translation units use. Nothing calls these functions: they make
// clang instantiate the templates once, in the precompiled header.
#pragma once
#include <algorithm>
#include <functional>
#include <future>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "base/directory.h"
#include "base/result.h"
#include "plugin-sdk/include/drover/types.h"

namespace drover::pch {

template <class T>
void use_value(T& value) {
    Result<T> result = std::move(value);
    Result<T> failed = Error();
    value = std::move(*Result<T>(std::move(result)));
    static_cast<void>(std::move(failed).context("").error());
    if constexpr (std::is_copy_constructible_v<T>) {
        std::optional<T> optional = value;
        value = *optional;
        optional = optional.value_or(value);
    }
}

template <class T>
void use_containers(T& value) {
    use_value(value);
    std::vector<T> list{value};
    list.reserve(1);
    list.push_back(value);
    list.push_back(T());
    list.insert(list.erase(list.begin()), list.begin(), list.end());
    use_value(list);
    std::map<std::string, T> map{{"", value}};
    map[""] = map[map.begin()->first];
    if (map.contains("")) map.erase(map.find(""));
    use_value(map);
}

template <class... T>
void use_values() {
    (static_cast<void>(&use_value<T>), ...);
}

inline void use_standard_library(std::string text, int number,
                                 std::vector<std::pair<std::string, std::string>> pairs) {
    use_containers(text);
    use_containers(number);
    pairs.push_back({text, text});
    use_value(pairs);
    use_values<bool, int64_t, uint64_t, double, UniqueFd, Directory, std::vector<uint32_t>,
               std::function<void()>, std::function<void(Status)>, sdk::TaskConfig>();
    std::set<std::string> set{text};
    set.insert(text);
    set.erase(text);
    std::vector<std::string> sorted(set.begin(), set.end());
    std::sort(sorted.begin(), sorted.end());
    std::ranges::sort(sorted);
    std::promise<void> promise;
    promise.set_value();
    promise.get_future().wait_for(std::chrono::seconds(1));
    Status status = make_error(Code::Ok, "{}", std::as_const(text));
    status = make_error(Code::Ok, "{}{}{}{}{}{}{}", number, 1U, 1L, 1UL, 1.0, "", std::string_view());
}

// Only the value type: the parser and the serializer are compiled in base/json.cpp.
inline std::string use_json(nlohmann::json json, const std::string& text) {
    json[text] = {{"", text}, 1, 1L, 1UL, true, nlohmann::json::array(), std::vector<std::string>()};
    json.push_back(json.value("", text));
    return json.find("")->get<std::string>();
}

}  // namespace drover::pch
