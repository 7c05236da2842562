// SPDX-License-Identifier: Apache-2.0
// Iterates over rows in order of creation or modification, using a secondary index of ordered_key() values
// (state/tables.h). The cost depends on the rows and partitions visited, not on the size of the table.
#pragma once
#include "proto/cluster/cluster.pb.h"
#include "server-lite/auth/list_filter.h"
#include "server-lite/state/rows.h"

namespace drover::server {

using OrderedIndex = Table<Table<std::monostate>>;

// A row's position in such a list. Its page token is "<zero-padded log index>.<key>".
struct ListPosition {
    uint64_t index = 0;
    std::string_view key;  // as a starting position, empty includes every row at `index`
    auto operator<=>(const ListPosition&) const = default;
    std::string token() const;
    static Result<ListPosition> parse(std::string_view token);
    static ListPosition first(bool descending) { return {descending ? UINT64_MAX : 0, {}}; }
};
using VisitPosition = std::function<bool(const ListPosition&)>;  // returns false to stop

std::vector<std::string> partitions_of(const OrderedIndex& index);
// Returns the namespaces that a list covers, for an index that is partitioned by namespace.
std::vector<std::string> partitions_of(const OrderedIndex& index, const ListFilter& scope);

// Merges the rows of `partitions`, starting at `from`.
void each_in_order(const OrderedIndex& index, const std::vector<std::string>& partitions, ListPosition from,
                   bool descending, const VisitPosition& visit);
// Does the same for a few rows that the caller has selected.
void each_in_order(std::vector<ListPosition> rows, ListPosition from, bool descending,
                   const VisitPosition& visit);

// Calls fn(position, row) in creation order until it returns false, following the query's prefix, next_token
// and reverse. A query with a prefix visits the matching rows of all partitions.
template <class T, class Fn>
Status each_by_creation(const Rows<T>& rows, const std::vector<std::string>& partitions,
                        const cluster::QueryOptions& query, const Fn& fn) {
    auto from = ListPosition::first(query.reverse());
    if (!query.next_token().empty()) {
        DROVER_TRY(from, ListPosition::parse(query.next_token()));
    }
    const VisitPosition visit = [&](const ListPosition& at) { return fn(at, *rows.find(at.key)); };
    if (query.prefix().empty()) {
        each_in_order(rows.index(T::ByCreation), partitions, from, query.reverse(), visit);
        return {};
    }
    std::vector<ListPosition> matches;
    rows.scan_prefix(query.prefix(), [&](std::string_view key, const RowPtr<T>& row) {
        if constexpr (std::is_same_v<T, Allocs>)
            matches.push_back({row->brief.create_index, key});
        else
            matches.push_back({row->create_index(), key});
    });
    each_in_order(std::move(matches), from, query.reverse(), visit);
    return {};
}

}  // namespace drover::server
