// SPDX-License-Identifier: Apache-2.0
// The template part of support.h.
#pragma once
#include <deque>

#include "cli/framework/support.h"
#include "model/json/json.h"

namespace drover::cli {

template <class T>
Result<std::vector<T>> read_list(std::string_view body) {
    std::deque<T> items;
    auto decoded = model::json::decode_list(
        body, [&]() -> google::protobuf::Message& { return items.emplace_back(); });
    DROVER_CHECK(std::move(decoded).context("failed to decode the server's response"));
    return std::vector<T>(std::make_move_iterator(items.begin()), std::make_move_iterator(items.end()));
}

template <class T>
Result<std::vector<T>> get_list(api::Client& client, std::string_view path, const api::QueryParams& query) {
    DROVER_TRY(auto reply, client.get(path, query));
    return read_list<T>(reply.body);
}

template <class T>
std::optional<std::vector<T>> find_by_id(Invocation& in, api::Client& client, std::string_view path,
                                         std::string_view typed, std::string_view lead,
                                         api::QueryParams query) {
    auto prefix = id_query(in, typed);
    if (!prefix) return std::nullopt;
    query.emplace_back("prefix", std::move(*prefix));
    auto items = get_list<T>(client, path, query);
    if (!items) {
        fail(in, "{}: {}", lead, items.error());
        return std::nullopt;
    }
    std::erase_if(*items, [&](const T& item) { return !id_begins_with(item.id(), typed); });
    return std::move(*items);
}

}  // namespace drover::cli
