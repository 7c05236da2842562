// SPDX-License-Identifier: Apache-2.0
#include "api/client/server_pool.h"

#include <algorithm>

#include "base/strings.h"
#include "http/url.h"

namespace drover::api {
namespace {

constexpr size_t kLearnedServersMax = 16;

bool has_origin(const std::vector<std::string>& list, const std::string& origin) {
    return std::ranges::find(list, origin) != list.end();
}

void add_origins(std::vector<std::string>& list, const std::vector<std::string>& more) {
    for (const auto& origin : more)
        if (!has_origin(list, origin)) list.push_back(origin);
}

std::vector<std::string> https_origins(const std::vector<std::string>& urls) {
    std::vector<std::string> origins;
    for (const auto& text : urls)
        if (const auto url = http::parse_url(text); url && url->tls && origins.size() < kLearnedServersMax)
            add_origins(origins, {url->origin()});
    return origins;
}

}  // namespace

bool is_address_list(const std::string& text) {
    return text.find(',') != std::string::npos && !text.starts_with("unix://");
}

Result<std::vector<std::string>> parse_address_list(const std::string& text) {
    std::vector<std::string> origins;
    std::optional<bool> tls;
    for (const auto& part : split(text, ',')) {
        const auto url = http::parse_url(trim(part));
        // The message omits the text, which may contain a password.
        if (!url || !url->user_info.empty() || tls.value_or(url->tls) != url->tls)
            return make_error(Code::InvalidArgument,
                              "invalid address {} of the list: expected only http://HOST:PORT or only "
                              "https://HOST:PORT, separated by commas",
                              origins.size() + 1);
        tls = url->tls;
        add_origins(origins, {url->origin()});
    }
    return origins;
}

ServerPool::ServerPool(Options options) : options_(std::move(options)) {
    if (options_.learns) origins_ = https_origins(options_.remembered);
    for (const auto& origin : options_.remembered)
        if (has_origin(options_.configured, origin)) add_origins(origins_, {origin});
    add_origins(origins_, options_.configured);
}

std::vector<std::string> ServerPool::origins() const {
    const std::lock_guard lock(mutex_);
    return origins_;
}

std::optional<ServerContact> ServerPool::last_contact(const std::string& origin) const {
    const std::lock_guard lock(mutex_);
    const auto found = contacts_.find(origin);
    return found == contacts_.end() ? std::nullopt : std::optional(found->second);
}

void ServerPool::record_response(const std::string& origin, ServerContact contact,
                                 const std::vector<std::string>& reported) {
    const std::lock_guard lock(mutex_);
    contacts_[origin] = contact;
    std::vector<std::string> next = {origin};
    const auto learned = options_.learns ? https_origins(reported) : std::vector<std::string>();
    // A server that has just restarted knows only itself, which proves nothing about the others.
    const bool is_complete = learned.size() > 1;
    for (const auto& known : origins_)
        if (!is_complete || has_origin(learned, known)) add_origins(next, {known});
    add_origins(next, learned);
    add_origins(next, options_.configured);
    if (next == origins_) return;
    origins_ = std::move(next);
    if (options_.on_change) options_.on_change(origins_);
}

void ServerPool::record_failure(const std::string& origin) {
    const std::lock_guard lock(mutex_);
    contacts_.erase(origin);
}

}  // namespace drover::api
