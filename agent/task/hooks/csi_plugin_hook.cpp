// SPDX-License-Identifier: Apache-2.0
// Supervises a task with a csi_plugin block: creates directories for its socket and mount points, and probes
// it while it runs. Fails the task if it is not healthy within health_timeout.
#include <unistd.h>

#include "agent/storage/csi/csi.h"
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "base/clock.h"
#include "base/files.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr auto kStartupProbeInterval = std::chrono::milliseconds(200);
constexpr auto kUnhealthyProbeInterval = std::chrono::milliseconds(2000);
constexpr auto kHealthyProbeInterval = std::chrono::milliseconds(30'000);

class CsiPluginHook final : public LifecycleHook, public std::enable_shared_from_this<CsiPluginHook> {
 public:
    CsiPluginHook(TaskControl& control, Csi& csi, const TaskContext& context)
        : control_(control),
          csi_(csi),
          block_(context.task->csi_plugin_config()),
          alloc_id_(context.alloc->id()),
          socket_dir_(csi_socket_dir(context.client->state_dir(), alloc_id_, context.task->name())),
          socket_(socket_dir_ + "/csi.sock"),
          mounts_dir_(csi_plugin_dir(context.client->state_dir(), block_.id())),
          timer_(control.strand()) {}

    void prestart(Done done) override {
        starting_ = true;
        done(prepare(*control_.context()).context("csi_plugin"));
    }

    void running() override {
        CsiPlugin plugin;
        plugin.endpoint = {block_.id(), socket_, has_root() ? block_.stage_publish_base_dir() : mounts_dir_};
        plugin.is_node = block_.type() != "controller";
        plugin.is_controller = block_.type() != "node";
        plugin.info.set_plugin_id(block_.id());
        plugin.info.set_alloc_id(alloc_id_);
        // health_timeout does not apply to a plugin that was recovered after an agent restart.
        health_deadline_ = std::exchange(starting_, false) ? mono_now() + block_.health_timeout() : INT64_MAX;
        ++run_;
        probe(std::move(plugin));
    }

    void exited() override {
        ++run_;
        timer_.cancel();
        csi_.plugins.remove(socket_);
    }

    void stop(Done done) override {
        exited();
        done(remove_tree(socket_dir_));  // trusted path: client state
    }

 private:
    bool has_root() const { return control_.context()->has_own_root(); }

    Status prepare(TaskContext& context) {
        DROVER_CHECK(model::check_csi_id("its id", block_.id()));
        DROVER_CHECK(remove_tree(socket_dir_));                                  // trusted path: client state
        DROVER_CHECK(make_dirs(socket_dir_.substr(0, socket_dir_.rfind('/'))));  // trusted path: client state
        // trusted path: client state
        DROVER_CHECK(make_dirs(socket_dir_, 0777));  // the image may use any UID; the parent is private
        const bool mounts = block_.type() != "controller";
        if (mounts) DROVER_CHECK(make_dirs(mounts_dir_));  // trusted path: client state
        if (!context.task->env().contains("CSI_ENDPOINT"))
            context.set_env("CSI_ENDPOINT",
                            "unix://" + (has_root() ? block_.mount_dir() + "/csi.sock" : socket_));
        if (!has_root()) return {};
        if (!context.capabilities.accepts_mounts)
            return make_error(Code::FailedPrecondition, "driver {:?} does not support mounts",
                              context.task->driver());
        const auto add_mount = [&](const std::string& host, const std::string& inside,
                                   const char* propagation) {
            auto& mount = context.config.mounts.emplace_back();
            mount.host_path = host;
            mount.task_path = inside;
            mount.propagation_mode = propagation;
        };
        add_mount(socket_dir_, block_.mount_dir(), "");
        if (mounts) add_mount(mounts_dir_, block_.stage_publish_base_dir(), "bidirectional");
        // Mounts the host's /dev, so that the plugin sees disks that are attached later.
        if (mounts && context.capabilities.fs_isolation == sdk::FsIsolation::Image)
            add_mount("/dev", "/dev", "");
        return {};
    }

    void probe(CsiPlugin plugin) {
        auto on_result = callback_on(control_.strand(), weak_from_this(),
                                     [run = run_](CsiPluginHook& self, CsiPlugin found) {
                                         if (self.run_ == run) self.probed(std::move(found));
                                     });
        csi_.probes.run([&probes = csi_.probes, plugin = std::move(plugin), on_result]() mutable {
            plugin.probe([&] { return probes.stopping(); });
            on_result(std::move(plugin));
        });
    }

    void probed(CsiPlugin plugin) {
        const bool healthy = plugin.info.healthy();
        if (healthy) health_deadline_ = INT64_MAX;
        if (mono_now() > health_deadline_)
            return control_.fail(events::hook_failed(
                unix_now(),
                fmt::format("CSI plugin is not healthy after {} (health_timeout): {}",
                            format_duration(block_.health_timeout()), plugin.info.health_description())));
        const bool starting = health_deadline_ != INT64_MAX;
        if (!starting) csi_.plugins.put(plugin);
        timer_.expires_after(healthy    ? kHealthyProbeInterval
                             : starting ? kStartupProbeInterval
                                        : kUnhealthyProbeInterval);
        timer_.async_wait(
            [weak = weak_from_this(), run = run_, plugin](const boost::system::error_code& cancelled) {
                if (const auto self = weak.lock(); self && !cancelled && self->run_ == run)
                    self->probe(plugin);
            });
    }

    TaskControl& control_;
    Csi& csi_;
    const model::TaskCSIPluginConfig block_;
    const std::string alloc_id_, socket_dir_, socket_, mounts_dir_;
    boost::asio::steady_timer timer_;
    bool starting_ = false;
    int64_t health_deadline_ = INT64_MAX;
    uint64_t run_ = 0;  // changes on each start and exit, to discard stale probes
};

}  // namespace

std::shared_ptr<LifecycleHook> make_csi_plugin_hook(TaskControl& control, Csi& csi) {
    const auto& context = *control.context();
    if (!context.task->has_csi_plugin_config()) return nullptr;
    return std::make_shared<CsiPluginHook>(control, csi, context);
}

}  // namespace drover::agent
