// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/node_metrics.h"

#include <condition_variable>

#include "agent/alloc/alloc_registry.h"
#include "agent/devices/device_manager.h"
#include "agent/host/image_client.h"
#include "agent/host/plugin_host.h"
#include "agent/logs/logd_client.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/strings.h"
#include "ports/metrics.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

using ports::add_gauge;
using ports::MetricLabels;
using ports::with_label;

constexpr auto kScrapeWait = std::chrono::seconds(3);
constexpr int64_t kBytesOfMb = 1 << 20;

struct AllocSamples {
    std::shared_ptr<const model::Allocation> alloc;
    AllocRunner::Samples samples;
    uint64_t disk_bytes = 0;
};

// Samples all allocations concurrently, and omits those that do not respond in time.
std::vector<AllocSamples> sample_allocs(const AllocRegistry& registry, const ports::MetricsScope& scope) {
    struct Results {
        std::mutex mutex;
        std::condition_variable arrived;
        std::vector<AllocSamples> all;
    };
    const auto results = std::make_shared<Results>();
    auto runners = registry.all();
    std::erase_if(runners, [](const auto& runner) { return runner->over(); });
    for (const auto& runner : runners)
        run_on(runner->strand(), [runner, results, scope] {
            const auto collect = [results, alloc = runner->alloc(),
                                  disk = runner->disk_bytes()](Result<AllocRunner::Samples> samples) {
                const std::lock_guard lock(results->mutex);
                results->all.push_back({alloc, samples ? std::move(*samples) : AllocRunner::Samples(), disk});
                results->arrived.notify_one();
            };
            if (!scope.jobs_of(runner->alloc()->namespace_())) return collect(AllocRunner::Samples());
            runner->stats("", collect);
        });
    std::unique_lock lock(results->mutex);
    results->arrived.wait_for(lock, kScrapeWait, [&] { return results->all.size() == runners.size(); });
    auto all = std::exchange(results->all, {});
    std::erase_if(all, [&](const AllocSamples& one) { return !scope.jobs_of(one.alloc->namespace_()); });
    return all;
}

// Exports a device's statistics. Plugins choose the names of their statistics, so each name goes into the
// "stat" label. The numerator of a value is exported as "<name>.value", and its denominator as
// "<name>.limit".
void write_device_values(const std::string& name, const model::StatObject& object, const std::string& path,
                         const MetricLabels& device, cluster::MetricsResponse& out) {
    for (const auto& [key, value] : object.attributes()) {
        const auto labels = with_label(with_label(device, "stat", path + key), "unit", value.unit());
        if (value.has_float_numerator_val())
            add_gauge(out, name + ".value", labels, value.float_numerator_val());
        else if (value.has_int_numerator_val())
            add_gauge(out, name + ".value", labels, value.int_numerator_val());
        if (value.has_float_denominator_val())
            add_gauge(out, name + ".limit", labels, value.float_denominator_val());
        else if (value.has_int_denominator_val())
            add_gauge(out, name + ".limit", labels, value.int_denominator_val());
    }
    for (const auto& [key, inner] : object.nested())
        write_device_values(name, inner, path + key + ".", device, out);
}

void write_devices(const std::string& name, const std::vector<model::DeviceGroupStats>& groups,
                   const MetricLabels& owner, cluster::MetricsResponse& out) {
    for (const auto& group : groups)
        for (const auto& [id, instance] : group.instance_stats()) {
            const auto device = fmt::format("{}/{}/{}", group.vendor(), group.type(), group.name());
            auto stats = instance.stats();
            // Drop the per-process statistics, because one series per PID would have unbounded cardinality.
            stats.mutable_nested()->erase(sdk::kProcessStats);
            (*stats.mutable_attributes())["summary"] = instance.summary();
            write_device_values(name, stats, "",
                                with_label(with_label(owner, "device", device), "device_id", id), out);
        }
}

// Exports only the fields that the driver measured, since a zero would look like a real value.
void write_task_usage(const model::ResourceUsage& usage, const MetricLabels& labels,
                      cluster::MetricsResponse& out) {
    const auto add = [&](const auto& of, std::string_view measured, std::string_view name, auto value) {
        if (std::ranges::any_of(of.measured(), [&](const std::string& one) { return one == measured; }))
            add_gauge(out, name, labels, value);
    };
    const auto& cpu = usage.cpu_stats();
    add(cpu, "Percent", "client.allocs.cpu.total_percent", cpu.percent());
    add(cpu, "Percent", "client.allocs.cpu.total_ticks", cpu.total_ticks());
    add(cpu, "System Mode", "client.allocs.cpu.system", cpu.system_mode());
    add(cpu, "User Mode", "client.allocs.cpu.user", cpu.user_mode());
    add(cpu, "Throttled Periods", "client.allocs.cpu.throttled_periods", cpu.throttled_periods());
    add(cpu, "Throttled Time", "client.allocs.cpu.throttled_time", cpu.throttled_time());
    const auto& memory = usage.memory_stats();
    add(memory, "RSS", "client.allocs.memory.rss", memory.rss());
    add(memory, "Cache", "client.allocs.memory.cache", memory.cache());
    add(memory, "Swap", "client.allocs.memory.swap", memory.swap());
    add(memory, "Usage", "client.allocs.memory.usage", memory.usage());
    add(memory, "Max Usage", "client.allocs.memory.max_usage", memory.max_usage());
    add(memory, "Kernel Usage", "client.allocs.memory.kernel_usage", memory.kernel_usage());
    add(memory, "Kernel Max Usage", "client.allocs.memory.kernel_max_usage", memory.kernel_max_usage());
}

void write_handover_waits(const AllocRegistry& registry, const MetricLabels& labels,
                          cluster::MetricsResponse& out) {
    const auto runners = registry.all();
    add_gauge(out, "client.allocations.blocked", labels,
              std::ranges::count(runners, HandoverWait::Predecessor, &AllocRunner::handover_wait));
    add_gauge(out, "client.allocations.migrating", labels,
              std::ranges::count(runners, HandoverWait::Disk, &AllocRunner::handover_wait));
}

}  // namespace

NodeMetrics::NodeMetrics(Sources sources, const agentconfig::Telemetry& config, const model::Node& node,
                         const std::string& alloc_root)
    : sources_(sources),
      host_(config.publish_node_metrics()),
      allocs_(config.publish_allocation_metrics()),
      labels_{{"node_id", node.id()},
              {"datacenter", node.datacenter()},
              {"node_class", node.node_class()},
              {"node_pool", node.node_pool()}},
      task_labels_(config),
      core_mhz_(core_mhz(node)),
      probe_(alloc_root, core_mhz_),
      counts_(unix_now(), [this](const std::string& id) { return sources_.registry.find(id) != nullptr; }) {
    for (const auto& plugin : sources_.plugins.plugins())
        if (plugin.reattached || plugin.state == PluginState::Reattaching) reattached_.insert(plugin.file);
}

void NodeMetrics::reported(const model::Allocation& report) {
    if (!allocs_) return;
    if (const auto runner = sources_.registry.find(report.id()))
        counts_.observe(*runner->alloc(), report, task_labels_);
}

void NodeMetrics::write(const ports::MetricsScope& scope, cluster::MetricsResponse& out) {
    const bool jobs = allocs_ && (scope.all_jobs || !scope.namespaces.empty());
    if (!scope.node && !jobs) return;
    const auto streams = log_streams();
    if (scope.node) {
        if (host_) write_host(out);
        write_plugins(out);
        write_images(out);
        write_handover_waits(sources_.registry, labels_, out);
        add_gauge(out, "client.logs.collector_up", labels_, streams.has_value());
        if (streams) write_logs(*streams, out);
    }
    if (!jobs) return;
    write_allocs(scope, streams.value_or(LogStreams()), out);
    counts_.write(scope, out);
}

void NodeMetrics::detach_logd() {
    const std::lock_guard lock(logd_mutex_);
    sources_.logd = nullptr;
}

Result<NodeMetrics::LogStreams> NodeMetrics::log_streams() {
    const std::lock_guard lock(logd_mutex_);
    if (!sources_.logd) return Error(Code::Cancelled, "the client has stopped");
    return sources_.logd->status();
}

void NodeMetrics::write_host(cluster::MetricsResponse& out) {
    write_devices("client.host.device", sources_.devices.stats(), labels_, out);
    const auto host = probe_.read();
    if (!host) return;
    add_gauge(out, "client.uptime", labels_, host->uptime());
    add_gauge(out, "client.host.memory.total", labels_, host->memory().total());
    add_gauge(out, "client.host.memory.available", labels_, host->memory().available());
    add_gauge(out, "client.host.memory.used", labels_, host->memory().used());
    add_gauge(out, "client.host.memory.free", labels_, host->memory().free());
    for (const auto& cpu : host->cpu()) {
        const auto labels = with_label(labels_, "cpu", cpu.cpu());
        add_gauge(out, "client.host.cpu.total", labels, cpu.total_percent());
        add_gauge(out, "client.host.cpu.total_percent", labels, cpu.total_percent());
        add_gauge(out, "client.host.cpu.total_ticks", labels, cpu.total_ticks());
        add_gauge(out, "client.host.cpu.user", labels, cpu.user());
        add_gauge(out, "client.host.cpu.system", labels, cpu.system());
        add_gauge(out, "client.host.cpu.idle", labels, cpu.idle());
    }
    std::set<std::string> disks;  // a device may be mounted several times
    const auto add_disk = [&](const model::HostDiskStats& disk) {
        if (!disks.insert(disk.device()).second) return;
        const auto labels = with_label(labels_, "disk", disk.device());
        add_gauge(out, "client.host.disk.size", labels, disk.size());
        add_gauge(out, "client.host.disk.used", labels, disk.used());
        add_gauge(out, "client.host.disk.available", labels, disk.available());
        add_gauge(out, "client.host.disk.used_percent", labels, disk.used_percent());
        add_gauge(out, "client.host.disk.inodes_percent", labels, disk.inodes_used_percent());
    };
    for (const auto& disk : host->disk_stats()) add_disk(disk);
    // If no disks were found, as can happen inside a container, report the disk of the allocation directory.
    if (disks.empty()) add_disk(host->alloc_dir_stats());
}

void NodeMetrics::write_plugins(cluster::MetricsResponse& out) {
    const auto plugins = sources_.plugins.plugins();
    std::set<std::string> names;  // skips duplicates, since two executables may report the same plugin name
    const std::lock_guard lock(mutex_);
    for (const auto& plugin : plugins) {
        if (plugin.reattached) reattached_.insert(plugin.file);
        if (!names.insert(plugin.name).second) continue;
        const uint64_t first = plugin.launches > 0 && !reattached_.contains(plugin.file) ? 1 : 0;
        const auto labels = with_label(labels_, "plugin", plugin.name);
        ports::add_counter(out, "client.plugin.restarts", labels, plugin.launches - first);
        add_gauge(out, "client.plugin.up", labels, plugin.state == PluginState::Healthy);
    }
}

void NodeMetrics::write_images(cluster::MetricsResponse& out) {
    if (mono_now() < images_paused_until_) return;
    const auto text = run_image_command(sources_.plugins, {"stats"}, std::chrono::seconds(1));
    if (!text && text.error().code() == Code::DeadlineExceeded)
        images_paused_until_ = mono_now() + 30 * kSecond;
    if (!text) return;
    const auto stats = try_parse_json(*text);
    add_gauge(out, "client.images.count", labels_, int_at(stats, "count"));
    add_gauge(out, "client.images.bytes", labels_, int_at(stats, "bytes"));
    ports::add_counter(out, "client.images.pulls", labels_, int_at(stats, "pulls"));
    ports::add_counter(out, "client.images.pull_failures", labels_, int_at(stats, "pull_failures"));
}

void NodeMetrics::write_logs(const LogStreams& streams, cluster::MetricsResponse& out) const {
    uint64_t waiting = 0;
    for (const auto& stream : streams) waiting += stream.waiting_bytes;
    add_gauge(out, "client.logs.streams", labels_, streams.size());
    add_gauge(out, "client.logs.blocked_streams", labels_,
              std::ranges::count_if(streams, &LogStreamStatus::full));
    add_gauge(out, "client.logs.waiting_bytes", labels_, waiting);
}

void NodeMetrics::write_allocs(const ports::MetricsScope& scope, const LogStreams& streams,
                               cluster::MetricsResponse& out) const {
    std::map<std::string, uint64_t> waiting;  // by "<alloc id>/<task>"
    for (const auto& stream : streams)
        waiting[stream.id.substr(0, stream.id.rfind('/'))] += stream.waiting_bytes;
    for (const auto& [alloc, samples, disk_bytes] : sample_allocs(sources_.registry, scope)) {
        auto alloc_labels = with_label(task_labels_.of(*alloc, ""), "alloc_id", alloc->id());
        std::erase_if(alloc_labels, [](const auto& label) { return label.first == "task"; });
        add_gauge(out, "client.allocs.disk.allocated", alloc_labels,
                  alloc->allocated_resources().shared().disk_mb() * kBytesOfMb);
        if (disk_bytes > 0) add_gauge(out, "client.allocs.disk.used", alloc_labels, disk_bytes);
        for (const auto& [task, given] : alloc->allocated_resources().tasks()) {
            const auto labels = with_label(task_labels_.of(*alloc, task), "alloc_id", alloc->id());
            const auto& memory = given.memory();
            add_gauge(out, "client.allocs.cpu.allocated", labels, given.cpu().cpu_shares());
            add_gauge(out, "client.allocs.memory.allocated", labels, memory.memory_mb() * kBytesOfMb);
            add_gauge(out, "client.allocs.memory.max_allocated", labels,
                      std::max(memory.memory_mb(), memory.memory_max_mb()) * kBytesOfMb);
            if (const auto bytes = waiting.find(alloc->id() + "/" + task); bytes != waiting.end())
                add_gauge(out, "client.allocs.logs.waiting_bytes", labels, bytes->second);
            if (const auto sample = samples.find(task); sample != samples.end())
                write_task_usage(to_model(sample->second, core_mhz_).resource_usage(), labels, out);
            std::vector<const model::AllocatedDeviceResource*> devices;
            for (const auto& device : given.devices()) devices.push_back(&device);
            if (!devices.empty())
                write_devices("client.allocs.device", sources_.devices.stats(devices, alloc->id(), task),
                              labels, out);
        }
    }
}

}  // namespace drover::agent
