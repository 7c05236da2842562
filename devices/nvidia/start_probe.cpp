// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/start_probe.h"

#include <dlfcn.h>

#include <csignal>

#include "base/clock.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "devices/nvidia/nvml.h"

namespace drover::devices {
namespace {

Status initialize_driver() {
    DROVER_TRY(const auto nvml, Nvml::open());
    DROVER_CHECK(nvml->count());
    void* cuda = ::dlopen("libcuda.so.1", RTLD_NOW | RTLD_LOCAL);
    const auto init = reinterpret_cast<int (*)(unsigned)>(cuda ? ::dlsym(cuda, "cuInit") : nullptr);
    // The first two describe this process's environment, which is not that of a task.
    constexpr int kStubLibrary = 34, kNoVisibleDevice = 100, kSystemNotReady = 802;
    const int code = init ? init(0) : 0;
    if (code == 0 || code == kStubLibrary || code == kNoVisibleDevice) return {};
    return make_error(Code::FailedPrecondition, "cuInit: error {}{}", code,
                      code == kSystemNotReady ? "; is the fabric manager running?" : "");
}

}  // namespace

int run_start_probe() {
    const Status status = initialize_driver();
    if (!status) fmt::print(stderr, "{}\n", status.error().message());
    return status ? 0 : 1;
}

std::string StartProbe::probe() const {
    constexpr size_t kOutputMax = 200;
    const auto done = run_command(
        {program_, kStartProbeCommand},
        {.timeout_ns = kMinute, .death_signal = SIGKILL, .given_up = [this] { return stopping_.load(); }});
    if (done && done->exit_code == 0) return "";
    auto reason = done ? valid_utf8(std::string(trim(done->error_output).substr(0, kOutputMax)))
                       : done.error().message();
    if (done && reason.empty()) reason = fmt::format("exit code {}", done->exit_code);
    return fmt::format("a new process cannot use the driver ({}); after a driver upgrade, reboot", reason);
}

std::string StartProbe::fault(int64_t interval_ns) {
    if (program_.empty()) return "";
    const std::lock_guard lock(mutex_);
    const bool is_first = finished_ns_ == 0 && !running_.valid();
    if (is_first || (!running_.valid() && mono_now() - finished_ns_ >= interval_ns))
        running_ = std::async(std::launch::async, [this] { return probe(); });
    // The first result is worth a short wait, so that a node does not start with unhealthy GPUs.
    if (running_.valid() &&
        running_.wait_for(std::chrono::seconds(is_first ? 5 : 0)) == std::future_status::ready) {
        fault_ = running_.get();
        finished_ns_ = mono_now();
    }
    return fault_;
}

}  // namespace drover::devices
