// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/staged_prefix.h"

#include <fcntl.h>

namespace drover::agent {

Status StagedPrefix::remove_outdated(const PrefixListing& listing) {
    for (auto object = objects_.begin(); object != objects_.end();) {
        const auto listed = listing.find(object->first);
        if (listed != listing.end() && !listed->second.empty() &&
            listed->second == object->second.listed_version) {
            ++object;
            continue;
        }
        std::string path = object->first;
        DROVER_CHECK(directory().remove(path));
        object = objects_.erase(object);
        // Remove the directories that became empty, since an object may now have the name of one.
        do {
            path.erase(path.rfind('/'));
        } while (!path.empty() && directory().remove_empty(path));
    }
    return {};
}

Result<uint64_t> StagedPrefix::stage(const std::string& path, const std::string& version,
                                     const Downloader& download) {
    if (!objects_.contains(path)) {
        DROVER_CHECK(directory().ensure_dir(path.substr(0, path.rfind('/')), {.mode = 0755}));
        DROVER_CHECK(directory().create(path, {.mode = 0644}));
        objects_[path].listed_version = version;
    }
    if (Object& object = objects_[path]; !object.complete) {
        DROVER_TRY(const UniqueFd file, directory().open_file(path, O_RDWR));
        DROVER_CHECK(download(file.get(), object.partial));
        object = {.listed_version = version, .complete = true};
    }
    DROVER_TRY(const auto entry, directory().find(path));
    return entry.size;
}

}  // namespace drover::agent
