// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/tree_walk.h"

namespace drover::agent {

Status TreeWalk::enter(Directory dir) {
    constexpr size_t kDepthMax = 250;  // limited because each level keeps a file descriptor open
    if (levels_.size() == kDepthMax) {
        return make_error(Code::ResourceExhausted, "{} is more than {} directories deep",
                          levels_.front().dir.path(), kDepthMax);
    }
    DROVER_TRY(auto names, dir.list());
    levels_.push_back({std::move(dir), std::move(names)});
    return {};
}

Result<std::optional<Directory::Entry>> TreeWalk::next() {
    while (!levels_.empty()) {
        Level& level = levels_.back();
        if (level.names.empty()) {
            levels_.pop_back();
            continue;
        }
        auto entry = level.dir.find(level.names.back());
        level.names.pop_back();
        if (!entry && entry.error().code() != Code::NotFound) return std::move(entry).error();
        if (!entry || entry->is_mount) continue;
        if (S_ISDIR(entry->mode)) {
            DROVER_TRY(auto dir, Directory::from(std::move(*entry)));
            DROVER_TRY(*entry, dir.find(""));
            DROVER_CHECK(enter(std::move(dir)));
        }
        return std::optional(std::move(*entry));
    }
    return std::optional<Directory::Entry>();
}

}  // namespace drover::agent
