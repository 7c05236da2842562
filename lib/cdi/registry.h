// SPDX-License-Identifier: Apache-2.0
// The CDI devices that a node's specification files define, by qualified name ("vendor/class=name").
#pragma once
#include <memory>

#include "cdi/spec.h"

namespace drover::cdi {

class Registry {
 public:
    // Reads /etc/cdi and /var/run/cdi below `root`; the latter takes precedence. Invalid files are skipped,
    // so that one vendor's file cannot disable another's devices.
    static Registry load(const std::string& root = "");
    // Reads the files again, and parses only those whose content has changed. Returns their number.
    size_t reload(const std::string& root);

    // Returns the name of the device of `kind` that is called `id`, or else of one that has all of
    // `own_nodes`. A device that has any of `foreign_nodes` never matches: that excludes aggregates such as
    // "all", and files from before the kernel renumbered the devices. Nodes are host paths.
    Result<std::string> find(const std::string& kind, const std::string& id,
                             const std::vector<std::string>& own_nodes,
                             const std::vector<std::string>& foreign_nodes) const;

    // Merges the edits of the named devices, and checks that the sources of their bind mounts exist.
    Result<Edits> resolve(const std::vector<std::string>& names) const;
    // Returns resolve()'s error if one of the device's bind mounts has no source, or else "".
    std::string missing_mount(const std::string& name) const;

    bool has_kind(const std::string& kind) const;
    // Why files or devices were skipped.
    const std::vector<std::string>& errors() const { return errors_; }

 private:
    struct Entry {
        std::string file;
        std::shared_ptr<const Spec> spec;
        const Edits* edits;  // points into `spec`
    };
    // The content is compared, because a timestamp can miss a quick second write.
    struct File {
        std::string text;
        Result<Spec> spec;
    };
    using Files = std::map<std::string, std::shared_ptr<const File>>;  // by path
    void load_directory(const std::string& dir, const Files& earlier);
    Error not_found(const std::string& what) const;

    Files files_;
    std::map<std::string, Entry> devices_;
    std::vector<std::string> errors_;
};

// Loads the node's registry and resolves `names`. Reads nothing if there are none.
Result<Edits> load_edits(const std::vector<std::string>& names);

}  // namespace drover::cdi
