// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runtime/parallel.h"

#include <condition_variable>
#include <mutex>

namespace drover::server {

void run_serially(size_t count, const std::function<void(size_t)>& part) {
    for (size_t i = 0; i < count; ++i) part(i);
}

void run_in_parallel(WorkPool& pool, size_t count, const std::function<void(size_t)>& part) {
    struct Progress {
        std::mutex mutex;
        std::condition_variable all_done;
        size_t next = 0, done = 0;
    };
    const auto progress = std::make_shared<Progress>();
    // A pool thread may start this lambda after run_in_parallel() has returned. All parts are done by that
    // time, so the lambda never uses the dangling reference to `part`.
    const auto work = [progress, count, &part] {
        std::unique_lock lock(progress->mutex);
        while (progress->next < count) {
            const size_t mine = progress->next++;
            lock.unlock();
            part(mine);
            lock.lock();
            if (++progress->done == count) progress->all_done.notify_all();
        }
    };
    for (size_t i = 1; i < count; ++i) pool.post(work);
    work();
    std::unique_lock lock(progress->mutex);
    progress->all_done.wait(lock, [&] { return progress->done == count; });
}

}  // namespace drover::server
