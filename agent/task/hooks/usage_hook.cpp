// SPDX-License-Identifier: Apache-2.0
// Each report is a write on the servers, so reports become rarer as the task gets older.
#include "agent/task/hooks/init_hook.h"
#include "agent/task/hooks/init_setup.h"
#include "base/clock.h"
#include "base/strings.h"
#include "model/device_model.h"
#include "model/run_usage.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

constexpr int64_t kUsageSampleNs = 2 * kSecond;
constexpr int64_t kUsageFirstReportNs = 5 * kSecond, kUsageReportNsMax = 5 * kMinute;

class UsageHook final : public LifecycleHook, public std::enable_shared_from_this<UsageHook> {
 public:
    UsageHook(TaskControl& control, const DeviceStatsSource& devices)
        : control_(control), devices_(devices), timer_(control.strand()) {}

    void running() override {
        report_at_ = mono_now() + interval_;
        sample_later();
    }
    void exited() override {
        report_at_ = 0;
        timer_.cancel();
        report();
    }

 private:
    void sample_later() {
        timer_.expires_after(std::chrono::nanoseconds(kUsageSampleNs));
        timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& cancelled) {
            if (const auto self = weak.lock(); self && !cancelled && self->report_at_ != 0) self->sample();
        });
    }

    void sample() {
        const auto& context = *control_.context();
        const auto& tasks = context.alloc->allocated_resources().tasks();
        if (const auto own = tasks.find(context.task->name()); own != tasks.end() && devices_)
            for (const auto& given : own->second.devices())
                if (model::is_accelerator(given)) sample_gpus(given);
        sample_later();
        if (mono_now() < report_at_) return;
        interval_ = std::min(2 * interval_, kUsageReportNsMax);
        report_at_ = mono_now() + interval_;
        report();
    }

    void sample_gpus(const model::AllocatedDeviceResource& given) {
        model::RunUsage now;
        for (const auto& group : devices_())
            for (const auto& id : given.device_ids()) {
                const auto found = group.instance_stats().find(id);
                if (found == group.instance_stats().end() || group.vendor() != given.vendor()) continue;
                const auto usage = model::usage_of(found->second);
                auto& gpu = *now.add_gpus();
                gpu.set_id(id);
                gpu.set_samples(usage.has_percent() ? 1 : 0);
                gpu.set_mean_utilization(static_cast<double>(usage.percent()));
                gpu.set_peak_memory_mb(usage.memory_mb());
            }
        model::add_run_usage(unreported_, now);
    }

    void report() {
        auto status = init::decode_entries(read_init_file(*control_.context(), init::kStatusFile));
        const int64_t known_ns = control_.record().state().usage().cpu_time();
        unreported_.set_cpu_time(std::max(known_ns, parse_int(status["cpu_ns"]).value_or(0)) - known_ns);
        unreported_.set_peak_memory_mb(parse_int(status["peak_bytes"]).value_or(0) >> 20);
        control_.add_usage(std::exchange(unreported_, {}));
    }

    TaskControl& control_;
    const DeviceStatsSource& devices_;
    boost::asio::steady_timer timer_;
    model::RunUsage unreported_;
    int64_t interval_ = kUsageFirstReportNs;
    int64_t report_at_ = 0;  // 0 unless the task is running
};

}  // namespace

std::shared_ptr<LifecycleHook> make_usage_hook(TaskControl& control, const DeviceStatsSource& devices) {
    if (!control.context()->task->has_init()) return nullptr;
    return std::make_shared<UsageHook>(control, devices);
}

}  // namespace drover::agent
