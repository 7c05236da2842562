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

// Returns the `end` for Table::scan_back() that starts at `next`, or at the last key with `prefix`.
std::string reverse_scan_end(std::string prefix, const std::string& next);

// Calls fn(key, value) for each key with `prefix`, starting at `next`, until fn returns false. An empty
// `next` starts at the first key, or at the last if `reverse` is set.
template <class V, class Fn>
void each_by_key(const Table<V>& table, const std::string& prefix, const std::string& next, bool reverse,
                 Fn&& fn) {
    if (!reverse)
        return table.scan(std::max(prefix, next), [&](std::string_view key, const V& value) {
            return key.starts_with(prefix) && fn(key, value);
        });
    table.scan_back(reverse_scan_end(prefix, next), [&](std::string_view key, const V& value) {
        return key.starts_with(prefix) && fn(key, value);
    });
}

}  // namespace drover::server
