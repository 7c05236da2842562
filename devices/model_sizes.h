// SPDX-License-Identifier: Apache-2.0
// Separates GPUs that have the same model name but different amounts of memory, since all devices of a group
// share one `memory` attribute.
#pragma once
#include <algorithm>
#include <cstdint>
#include <map>
#include <string>

namespace drover::devices {

class ModelSizes {
 public:
    void add(const std::string& model, int64_t memory_mib) {
        largest_[model] = std::max(largest_[model], memory_mib);
    }

    // Returns `model` for its largest cards, and appends the size for the others. Differences of up to an
    // eighth, which enabling ECC can cause, do not count.
    std::string group_name(const std::string& model, int64_t memory_mib) const {
        const int64_t largest = largest_.at(model);
        if (memory_mib == 0 || memory_mib >= largest - largest / 8) return model;
        return model + " " + std::to_string((memory_mib + 512) / 1024) + "GB";
    }

 private:
    std::map<std::string, int64_t> largest_;
};

}  // namespace drover::devices
