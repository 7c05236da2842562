// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/patience.h"

#include <unistd.h>

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "plugin-sdk/testing/usage.h"

namespace drover::sdk::testing {
namespace {

// Each poll scans /proc, so the pauses grow.
constexpr int64_t kPauseMinNs = 2 * kMillisecond, kPauseMaxNs = 64 * kMillisecond;
// If a pause overruns by more than this, the rest was spent waiting for a CPU and does not count.
constexpr int64_t kOverrunMaxNs = 15 * kMillisecond;
constexpr int64_t kBusyShare = 10;

// Runs, waits for a processor, or for a disk.
bool has_work(pid_t thread) {
    const char state = sys::read_proc_stat(thread).state;
    return state == 'R' || state == 'D';
}

bool anybody_has_work() {
    const pid_t self = ::gettid();
    std::set<pid_t> processes = descendants(::getpid());
    processes.insert(::getpid());
    for (pid_t process : processes)
        for (const std::string& thread :
             list_dir(fmt::format("/proc/{}/task", process)).value_or(std::vector<std::string>()))
            if (auto id = parse_int(thread); id && *id != self && has_work(static_cast<pid_t>(*id)))
                return true;
    return false;
}

}  // namespace

bool eventually(const std::function<bool()>& condition, int64_t timeout_ns) {
    if (condition()) return true;
    int64_t pause_ns = kPauseMinNs;
    for (int64_t left_ns = timeout_ns, seen_ns = mono_now(); left_ns > 0;) {
        ::usleep(static_cast<useconds_t>(pause_ns / kMicrosecond));
        const bool busy = anybody_has_work();  // first, because the condition may wake the plugin
        if (condition()) return true;
        const int64_t now = mono_now();
        const int64_t passed_ns = std::min(now - seen_ns, pause_ns + kOverrunMaxNs);
        left_ns -= busy ? passed_ns / kBusyShare : passed_ns;
        seen_ns = now;
        pause_ns = std::min(2 * pause_ns, kPauseMaxNs);
    }
    return false;
}

}  // namespace drover::sdk::testing
