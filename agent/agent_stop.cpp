// SPDX-License-Identifier: Apache-2.0
// Stops the client agent's components in the order of their dependencies.
#include "agent/agent_impl.h"

namespace drover::agent {
namespace {

constexpr int64_t kDevStopNs = 60 * kSecond;
constexpr int64_t kFlushNs = 5 * kSecond;

}  // namespace

void ClientAgent::Impl::stop(StopKind kind) {
    std::lock_guard lock(stop_mutex_);
    if (std::exchange(stopped_, true)) return;
    {
        const std::lock_guard machine_lock(machine_mutex_);
        stopping_ = true;
    }
    if (store_) store_->on_fault(nullptr);
    if (disks_) disks_->stop();
    if (node_check_) node_check_->stop();
    if (registry_ && kind == StopKind::Dev && !registry_->destroy_all(kDevStopNs)) {
        log::warn(kComponent, "some allocations were not removed in time");
    }
    if (link_ && kind == StopKind::Node) {
        if (!registry_->finish_shutdown(shutdown_limits(client_.max_kill_timeout())))
            log::warn(kComponent, "some tasks did not stop in time");
        await_reports(*link_, kFlushNs);
    }
    if (services_ && kind != StopKind::Orderly) services_->settle(kFlushNs);
    if (integrations_ && kind == StopKind::Dev) integrations_->tokens()->end_all(kFlushNs);
    if (device_claims_) device_claims_->stop(kind == StopKind::Orderly ? 0 : kFlushNs);
    if (link_) link_->stop();
    if (registry_) registry_->detach_all();
    driver_changes_.reset();
    device_changes_.reset();
    task_events_.reset();
    if (host_) host_->stop(kind);
    run_on(io_, [this] { gc_timer_.cancel(); });
    work_.reset();
    io_.stop();
    for (auto& thread : threads_) thread.join();
    prober_.stop();
    artifacts_.reset();
    csi_.reset();
    if (pool_) pool_->join();
    if (end_pool_) end_pool_->join();
    if (removal_pool_) removal_pool_->join();
    if (networks_) networks_->join();
    if (store_)
        if (auto status = store_->flush(kFlushNs); !status) log::error(kComponent, status.error().message());
    if (kind == StopKind::Node && logd_)
        for (const auto& stream : logd_->streams()) static_cast<void>(logd_->flush(stream.id, kFlushNs));
    if (kind != StopKind::Orderly && logd_) {
        if (auto status = logd_->shutdown(); !status) log::warn(kComponent, status.error().message());
    }
    if (metrics_) metrics_->detach_logd();
    logd_.reset();  // its thread asks the registry, so it goes first
    if (kind == StopKind::Orderly) return;
    store_.reset();
    if (kind == StopKind::Dev) remove_dev_directories(client_);
    kill_log_relays(client_);
    remove_cgroup_parent(client_);
}

}  // namespace drover::agent
