// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/page.h"

#include "base/strings.h"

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

std::string CreationKey::token() const {
    return fmt::format("{:020}.{}", created, id);
}

Result<CreationKey> CreationKey::parse(std::string_view token) {
    const size_t dot = token.find('.');
    const auto created = parse_uint(token.substr(0, dot));
    if (!created || dot == std::string_view::npos)
        return make_error(Code::InvalidArgument,
                          "next_token \"{}\": the X-Nomad-NextToken of the page before is expected", token);
    return CreationKey{*created, token.substr(dot + 1)};
}

}  // namespace drover::server
