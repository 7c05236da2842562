// SPDX-License-Identifier: Apache-2.0
#include "server-lite/replica/await_index.h"

namespace drover::server {

// Polls, because an entry that changes no row advances the index without firing a watch.
bool await_index(const Replica& replica, uint64_t index, const std::function<bool()>& cancelled) {
    const int64_t deadline = replica.runtime.mono_now() + 500 * kMillisecond;
    std::mutex mutex;
    std::condition_variable never;
    std::unique_lock lock(mutex);
    while (replica.store.snapshot()->index < index) {
        if (cancelled() || replica.runtime.mono_now() >= deadline) return false;
        replica.runtime.wait(never, lock, cancelled, kMillisecond);
    }
    return true;
}

}  // namespace drover::server
