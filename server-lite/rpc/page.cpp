// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/page.h"

namespace drover::server {

Result<Page> Page::of(const cluster::QueryOptions& query, std::span<const Filter::View> views,
                      cluster::QueryMeta& meta) {
    DROVER_TRY(auto filter, Filter::parse(query.filter(), views));
    return Page(std::move(filter), query.per_page() > 0 ? static_cast<size_t>(query.per_page()) : SIZE_MAX,
                meta);
}

bool Page::accepts(const Filter::Messages& item, const std::function<std::string()>& token) {
    if (full_ || !filter_.matches(item)) return false;
    if (left_ == 0) {
        meta_->set_next_token(token());
        full_ = true;
        return false;
    }
    --left_;
    return true;
}

std::string reverse_scan_end(std::string prefix, const std::string& next) {
    while (prefix.ends_with('\xff')) prefix.pop_back();
    if (!prefix.empty()) prefix.back() = static_cast<char>(prefix.back() + 1);
    return !next.empty() && (prefix.empty() || next < prefix) ? next + '\0' : prefix;
}

}  // namespace drover::server
