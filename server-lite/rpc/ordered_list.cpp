// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/ordered_list.h"

#include "base/strings.h"
#include "server-lite/rpc/page.h"

namespace drover::server {
namespace {

constexpr size_t kIndexBytes = sizeof(uint64_t);  // at the end of an ordered_key()

uint64_t log_index_of(std::string_view value) {
    uint64_t index = 0;
    for (const char byte : value.substr(value.size() - kIndexBytes))
        index = index << 8U | static_cast<unsigned char>(byte);
    return index;
}

void each_in_partition(const OrderedIndex& index, const std::string& partition, ListPosition from,
                       bool descending, const VisitPosition& visit) {
    bool more = true;
    each_by_key(index, pair_key(partition, ""), ordered_key(partition, from.index), descending,
                [&](std::string_view value, const Table<std::monostate>& keys) {
                    const uint64_t at = log_index_of(value);
                    each_by_key(keys, "", std::string(at == from.index ? from.key : ""), descending,
                                [&](std::string_view key, std::monostate) {
                                    return more = visit({at, key});
                                });
                    return more;
                });
}

}  // namespace

std::string ListPosition::token() const {
    return fmt::format("{:020}.{}", index, key);
}

Result<ListPosition> ListPosition::parse(std::string_view token) {
    const size_t dot = token.find('.');
    const auto index = parse_uint(token.substr(0, dot));
    if (!index || dot == std::string_view::npos)
        return make_error(Code::InvalidArgument,
                          "next_token \"{}\": expected the X-Nomad-NextToken of the previous page", token);
    return ListPosition{*index, token.substr(dot + 1)};
}

std::vector<std::string> partitions_of(const OrderedIndex& index) {
    std::vector<std::string> partitions;
    for (size_t found = 0; found == partitions.size(); ++found)
        // An empty value marks rows that are in no partition.
        index.scan(found == 0 ? std::string(1, '\0') : partitions.back() + '\1',
                   [&](std::string_view value, const auto&) {
                       partitions.emplace_back(value.substr(0, value.size() - kIndexBytes - 1));
                       return false;
                   });
    return partitions;
}

std::vector<std::string> partitions_of(const OrderedIndex& index, const ListFilter& scope) {
    if (!scope.all_namespaces()) return {scope.requested_namespace()};
    auto partitions = partitions_of(index);
    std::erase_if(partitions, [&](const std::string& ns) { return !scope.includes(ns); });
    return partitions;
}

void each_in_order(const OrderedIndex& index, const std::vector<std::string>& partitions, ListPosition from,
                   bool descending, const VisitPosition& visit) {
    const auto before = [&](const ListPosition& a, const ListPosition& b) {
        return descending ? b < a : a < b;
    };
    std::map<ListPosition, const std::string*, decltype(before)> heads(before);  // each partition's next row
    for (const auto& partition : partitions)
        each_in_partition(index, partition, from, descending, [&](const ListPosition& at) {
            heads.emplace(at, &partition);
            return false;
        });
    for (bool more = true; more && !heads.empty();) {
        // Stay in one partition until another has an earlier row.
        const auto head = heads.extract(heads.begin());
        each_in_partition(index, *head.mapped(), head.key(), descending, [&](const ListPosition& at) {
            if (heads.empty() || before(at, heads.begin()->first)) return more = visit(at);
            heads.emplace(at, head.mapped());
            return false;
        });
    }
}

void each_in_order(std::vector<ListPosition> rows, ListPosition from, bool descending,
                   const VisitPosition& visit) {
    std::ranges::sort(rows);
    if (descending) std::ranges::reverse(rows);
    for (const auto& at : rows) {
        const ListPosition compared{at.index, from.key.empty() ? "" : at.key};
        if ((descending ? compared <= from : compared >= from) && !visit(at)) return;
    }
}

}  // namespace drover::server
