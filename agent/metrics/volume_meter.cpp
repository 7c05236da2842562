// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/volume_meter.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "model/volumes.h"

namespace drover::agent {

uint64_t device_of(const std::string& path) {
    struct statx info {};
    if (::statx(AT_FDCWD, path.c_str(), AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC, 0, &info) != 0) return 0;
    return uint64_t{info.stx_dev_major} << 32 | info.stx_dev_minor;
}

const VolumeMeter::Usage& VolumeMeter::poll() {
    constexpr std::chrono::milliseconds kPatience{200};  // small volumes are in the first report
    if (!running_.valid() && mono_now() >= due_ns_)
        running_ = std::async(std::launch::async, [this] { return measure(); });
    if (running_.valid() && running_.wait_for(kPatience) == std::future_status::ready)
        latest_ = running_.get();
    return latest_;
}

VolumeMeter::Usage VolumeMeter::measure() {
    constexpr int64_t kRestFactor = 10;  // measuring takes at most a tenth of the time
    const int64_t began = mono_now();
    Usage usage;
    for (const auto& volume : list_()) {
        // Another plugin's volume may be on a file server that does not answer.
        const bool is_builtin = volume.plugin_id().empty() || volume.plugin_id() == model::kMkdirPlugin;
        if (is_builtin && device_of(volume.host_path()) == device_)
            usage[volume.id()] = tree_usage(volume.host_path(), cancelled_);
    }
    due_ns_ = began + kRestFactor * (mono_now() - began);
    return usage;
}

}  // namespace drover::agent
