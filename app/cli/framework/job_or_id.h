// SPDX-License-Identifier: Apache-2.0
// Lets commands that take an ID accept a job's name too.
#pragma once
#include "cli/framework/support.h"

namespace drover::cli {

// Returns true if a job has this name, and no ID in the list at `path` begins with it.
template <class T>
bool names_job(api::Client& client, const std::string& text, std::string_view path) {
    const bool may_be_id = text.find_first_not_of("0123456789abcdefABCDEF-") == std::string::npos;
    if ((may_be_id && text.size() >= kShortId) || !client.get(job_path(text))) return false;
    if (!may_be_id) return true;
    const auto items = get_list<T>(client, path, {{"prefix", text.substr(0, text.size() / 2 * 2)}});
    return items &&
           std::ranges::none_of(*items, [&](const T& item) { return id_begins_with(item.id(), text); });
}

}  // namespace drover::cli
