// SPDX-License-Identifier: Apache-2.0
// PluginSupervisor, the part for device plugins: their two streams. Nothing of a task depends on such a plugin, so
// its death only makes its devices unhealthy until it is back.
#include <google/protobuf/text_format.h>

#include "agent/host/plugin_supervisor.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "plugin-sdk/wire/device_wire.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

constexpr int64_t kStatsIntervalNs = kSecond;
// What plugins of Nomad's SDK answer when their own config switches them off.
constexpr std::string_view kDisabled = "device is not enabled";

std::string device_config_id(const PluginSupervisor::Spec& spec) {
    std::string text;  // the text format sorts maps
    if (spec.config) google::protobuf::TextFormat::PrintToString(*spec.config, &text);
    return hash_text(text + join(spec.args, "\n"));
}

}  // namespace

void PluginSupervisor::devices_ready() {
    if (devices_->maintenance() == Maintenance::Released)
        return no_devices("released for maintenance", Retry::No);
    // A plugin that had no devices gets no calls until it has found some, since they would fail their tasks.
    if (no_devices_since_ns_ == 0) devices_->attach(rpc_);
    open_device_fingerprint();
    healthy();
}

void PluginSupervisor::open_device_fingerprint() {
    fingerprint_ = rpc_->device_fingerprint(
        bound([this](std::vector<sdk::DeviceGroup> groups) { take_devices(std::move(groups)); }),
        bound([this](const Status& ended) {
            if (ended) return no_devices("the plugin reported none", Retry::Yes);
            const std::string& error = ended.error().message();
            if (error.find(kDisabled) != error.npos) return no_devices(error, Retry::No);
            if (ended.error().code() == Code::NotFound) return no_devices(error, Retry::Yes);
            // Of a dead plugin its exit tells the better reason, or the health check that this has hastened. One that
            // lives may not tell all of its devices a second time.
            if (plugin_lost(ended.error())) return;
            devices_->set_unhealthy("failed to fingerprint devices: " + error);
            lost("failed to fingerprint devices: " + error);
        }));
}

void PluginSupervisor::take_devices(std::vector<sdk::DeviceGroup> groups) {
    if (auto sound = sdk::wire::check_groups(groups); !sound) {
        // It would say the same again after a relaunch.
        devices_->set_groups({});
        return lost(fmt::format("bad fingerprint: {}", sound.error().message()), Retry::No);
    }
    if (std::exchange(no_devices_since_ns_, 0) != 0) devices_->attach(rpc_);
    devices_->report(&groups, device_config_id(spec_));
    if (!device_stats_) open_device_stats();
    if (!std::exchange(settled_, true)) host_.settled(*this);
}

void PluginSupervisor::open_device_stats() {
    device_stats_ = rpc_->device_stats(
        kStatsIntervalNs, bound([this](std::vector<sdk::DeviceGroupStats> stats) {
            events_backoff_.reset();
            devices_->add_stats(std::move(stats));
        }),
        bound([this](const Status& ended) {
            if (ended || ended.error().code() == Code::Unimplemented) return;  // it has none
            after(events_timer_, events_backoff_.next(static_cast<uint32_t>(random_())),
                  [this] { open_device_stats(); });
        }));
}

// Waits a quarter of the time that has passed, so a kernel driver that loads late is noticed soon after.
int64_t PluginSupervisor::no_devices_delay_ns() {
    if (devices_->reported().empty()) return limits_.no_devices_retry_ns;
    return std::min(limits_.no_devices_retry_ns,
                    std::max(limits_.missing_devices_retry_ns, (mono_now() - no_devices_since_ns_) / 4));
}

// The plugin need not run until it is asked again. Its vendor's driver may be loaded or installed later.
void PluginSupervisor::no_devices(const std::string& why, Retry retry) {
    devices_->report(nullptr, device_config_id(spec_), retry == Retry::Yes ? valid_utf8(why) : "");
    if (no_devices_since_ns_ == 0) {
        no_devices_since_ns_ = mono_now();
        log::info(kDeviceLog, "shutting down a device plugin that has no devices",
                  {{"plugin", key_}, {"reason", why}});
    }
    attempt_timer_.cancel();
    unhealthy_timer_.cancel();
    forget_failures();
    shut_down([this, why, retry] {
        healthy_since_ns_ = 0;
        set_state(PluginState::Stopped, "no devices: " + why);
        if (!std::exchange(settled_, true)) host_.settled(*this);
        answer_replacement({});
        if (retry == Retry::Yes) after(attempt_timer_, no_devices_delay_ns(), [this] { launch(); });
    });
}

}  // namespace drover::agent
