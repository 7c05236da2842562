// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/shared_roots.h"

#include <sys/stat.h>

#include <mutex>

#include "base/directory.h"
#include "base/files.h"
#include "base/hash.h"

namespace drover::drivers::oci {
namespace {

constexpr char kRootLayout[] = "layout";  // exists only while the root beside it is complete
constexpr char kRootLayoutLink[] = "shared-root";

std::mutex& shared_roots_mutex() {
    static std::mutex mutex;
    return mutex;
}

}  // namespace

Result<std::string> SharedRoots::acquire(const std::string& layout, const std::string& bundle_dir,
                                         const Build& build) const {
    DROVER_TRY(const auto bundle, Directory::open(bundle_dir));
    const std::lock_guard lock(shared_roots_mutex());
    DROVER_CHECK(make_dirs(dir_, 0700));  // trusted path: driver state
    DROVER_TRY(const auto all, Directory::open(dir_));
    for (uint64_t hash = fnv64(layout.data(), layout.size());; ++hash) {
        const std::string name = fmt::format("{:016x}", hash), file = join_path(name, kRootLayout);
        std::string root = join_path(dir_, name + "/root");
        if (const auto found = all.find(file); !found) {
            if (found.error().code() != Code::NotFound) return found.error();
            DROVER_CHECK(all.remove_all(name));
            DROVER_CHECK(build(root));
            DROVER_CHECK(all.write(file, layout, {0600}));
        } else if (all.read(file, layout.size()).value_or("") != layout) {
            continue;
        }
        DROVER_CHECK(bundle.remove_all(kRootLayoutLink));  // of a start that was interrupted
        DROVER_CHECK(all.hard_link(file, bundle, kRootLayoutLink));
        return root;
    }
}

void SharedRoots::remove_unused() const {
    const auto all = Directory::open(dir_);
    if (!all) return;
    const std::lock_guard lock(shared_roots_mutex());
    for (const auto& name : all->list().value_or(std::vector<std::string>())) {
        const std::string file = join_path(name, kRootLayout);
        struct stat info {};
        // trusted path: driver state
        if (::stat(join_path(dir_, file).c_str(), &info) == 0 ? info.st_nlink > 1 : errno != ENOENT) continue;
        if (all->remove_all(file)) static_cast<void>(all->remove_all(name));  // or next time
    }
}

}  // namespace drover::drivers::oci
