// SPDX-License-Identifier: Apache-2.0
// The Xid errors that GPUs have reported since the machine booted. NVML reports each only once, so they are
// kept on disk: one empty file per fault, named <boot ID>/<UUID>@<Xid>, which a crash cannot leave half
// written. Not thread-safe.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "base/result.h"

namespace drover::devices {

class FaultStore {
 public:
    // Stored like an Xid once the driver has requested a reset, to recognize later that it has happened.
    static constexpr int64_t kResetRequested = 0;

    // Loads the faults of this boot from `dir`, and deletes those of earlier boots.
    Status open(const std::string& dir, const std::string& boot_id);

    std::set<int64_t> xids(const std::string& uuid) const;
    // Takes effect at once; flush() stores it.
    void add(const std::string& uuid, int64_t xid);
    // Writes the faults that are not on disk yet. Does nothing before open().
    Status flush();
    Status clear(const std::string& uuid);

 private:
    using Fault = std::pair<std::string, int64_t>;
    std::string path(const Fault& fault) const;

    std::string dir_;
    std::map<Fault, bool> stored_;  // all faults, and whether each is on disk
};

}  // namespace drover::devices
