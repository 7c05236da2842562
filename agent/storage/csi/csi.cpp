// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/csi/csi.h"

namespace drover::agent {

void Csi::end_unknown(const std::function<bool(const std::string& alloc_id)>& known) {
    auto left = mounts.all();
    std::erase_if(left, [&](const client::CSIMount& mount) { return known(mount.alloc_id()); });
    if (left.empty()) return;
    work.run([this, left]() mutable {
        const IsCancelled stopping = [this] { return work.stopping(); };
        while (!left.empty() && !stopping()) {
            std::erase_if(left,
                          [&](const auto& mount) { return mounts.unmount(mount, stopping).has_value(); });
            if (!left.empty()) work.pause(std::chrono::seconds(5));
        }
    });
}

}  // namespace drover::agent
