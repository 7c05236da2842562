// SPDX-License-Identifier: Apache-2.0
// TreeWalk: visits everything below a directory, parents first. It follows no link, enters no mount, and
// skips what disappears meanwhile. Blocking.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "base/directory.h"

namespace drover::agent {

class TreeWalk {
 public:
    Status enter(Directory dir);  // makes next() visit the contents of `dir` before anything else

    // Returns the next entry, or nothing when the walk is complete.
    Result<std::optional<Directory::Entry>> next();

 private:
    struct Level {
        Directory dir;
        std::vector<std::string> names;  // not yet visited
    };

    std::vector<Level> levels_;
};

}  // namespace drover::agent
