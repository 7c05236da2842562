// SPDX-License-Identifier: Apache-2.0
// Pagination for list queries, with prefix, filter and order. Iteration stops when the page is full, and rows
// outside the page are not copied.
#pragma once
#include <algorithm>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "model/filter.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/state/table.h"

namespace drover::server {

using model::Filter;

class Page {
 public:
    // `meta` receives the next page's token. Fails with InvalidArgument if the filter is invalid.
    static Result<Page> of(const cluster::QueryOptions& query, std::span<const Filter::View> views,
                           cluster::QueryMeta& meta);

    // Returns true if `item` matches the filter and fits on the page. For the first matching item that does
    // not fit, stores `token()` as the next page's token.
    bool accepts(const Filter::Messages& item, const std::function<std::string()>& token);
    bool full() const { return full_ || !status(); }
    // Check this after the last item: if the filter exceeded its evaluation budget, the list is incomplete.
    const Status& status() const { return filter_.status(); }

 private:
    Page(Filter filter, size_t left, cluster::QueryMeta& meta)
        : filter_(std::move(filter)), left_(left), meta_(&meta) {}
    Filter filter_;
    size_t left_;
    bool full_ = false;
    cluster::QueryMeta* meta_;
};

// Calls fn(key, value) for each key with `prefix`, starting at `next`, until fn returns false. An empty
// `next` starts at the first key, or at the last if `reverse` is set.
template <class V, class Fn>
void each_by_key(const Table<V>& table, const std::string& prefix, const std::string& next, bool reverse,
                 Fn&& fn) {
    if (!reverse)
        return table.scan(std::max(prefix, next), [&](std::string_view key, const V& value) {
            return key.starts_with(prefix) && fn(key, value);
        });
    std::vector<std::pair<std::string_view, const V*>> items;
    table.scan_prefix(prefix, [&](std::string_view key, const V& value) {
        if (!next.empty() && key > next) return false;
        items.emplace_back(key, &value);
        return true;
    });
    for (auto item = items.rbegin(); item != items.rend(); ++item)
        if (!fn(item->first, *item->second)) return;
}

// An item's position in creation order. Its page token is "<zero-padded create index>.<id>".
struct CreationKey {
    uint64_t created = 0;
    std::string_view id;
    auto operator<=>(const CreationKey&) const = default;
    std::string token() const;
    static Result<CreationKey> parse(std::string_view token);
};

// Like each_by_key(), but in creation order, for tables keyed by ID. `created(value)` returns the create
// index.
template <class V, class Created, class Fn>
Status each_by_creation(const Table<V>& table, const cluster::QueryOptions& query, Created&& created,
                        Fn&& fn) {
    struct Item {
        CreationKey age;
        const V* value;
    };
    CreationKey next;
    if (!query.next_token().empty()) {
        DROVER_TRY(next, CreationKey::parse(query.next_token()));
    }
    const bool reverse = query.reverse();
    std::vector<Item> items;
    table.scan_prefix(query.prefix(), [&](std::string_view id, const V& value) {
        const CreationKey age{created(value), id};
        if (next.id.empty() || (reverse ? age <= next : age >= next)) items.push_back({age, &value});
    });
    auto later = [&](const Item& a, const Item& b) { return reverse ? a.age < b.age : a.age > b.age; };
    // A heap avoids sorting the items beyond the end of the page.
    std::make_heap(items.begin(), items.end(), later);
    for (auto end = items.end(); end != items.begin(); --end) {
        std::pop_heap(items.begin(), end, later);
        if (!fn((end - 1)->age, *(end - 1)->value)) break;
    }
    return {};
}

}  // namespace drover::server
