// SPDX-License-Identifier: Apache-2.0
#include "agent/agent.h"

#include "agent/agent_impl.h"
#include "agent/host/plugin_status.h"
#include "agent/task/shared_cores.h"
#include "agent/task_config_check.h"

namespace drover::agent {
namespace {

constexpr int kBlockingThreads = 4;
constexpr int64_t kRemovalThreadsMax = 64;
constexpr int64_t kSettleNs = 5 * kSecond;  // registration waits so long for the first fingerprints

}  // namespace

// ---- start

Status ClientAgent::Impl::start() {
    complete_directories(client_, options_.data_dir);
    DROVER_CHECK(check_dev_directories(options_, client_));
    DROVER_CHECK(make_directories(client_, options_.data_dir));
    if (!options_.lock) {
        DROVER_TRY(auto lock, lock_directory(client_.state_dir()));
        options_.lock = std::make_shared<UniqueFd>(std::move(lock));
    }
    DROVER_TRY(boot_id_, current_boot_id());
    if (!client_.no_host_uuid()) DROVER_CHECK(store_host_node_id(client_.state_dir(), boot_id_));
    DROVER_TRY(identity_, load_identity(client_.state_dir(), boot_id_));
    metadata_ = std::make_unique<NodeMetadata>(
        client_.state_dir(), [this] { change_node([this](model::Node& own) { metadata_->apply(own); }); });
    DROVER_CHECK(metadata_->load());
    DROVER_CHECK(open_state());
    mount_disk_images(client_.alloc_dir());
    prepare_cgroup_parent(client_);
    DROVER_TRY(logd_, start_logd(client_, options_.libexec_dir));

    auto node = std::make_shared<model::Node>(*options_.node);
    node->set_id(identity_.node_id);
    node->set_secret_id(identity_.secret_id);
    metadata_->set_static(*node);
    metadata_->apply(*node);
    volume_monitor_ = std::make_unique<VolumeMonitor>(
        io_, prober_, client_.state_dir(), node->id(), client_,
        [this] { change_node([this](model::Node& own) { volume_monitor_->apply(own); }); });
    volume_monitor_->apply(*node);
    node_ = std::move(node);
    start_threads();
    protector_ = std::make_unique<MemoryProtector>(io_, *pool_, client_.cgroup_parent());
    DROVER_CHECK(start_host());

    users_ = std::make_unique<UserPool>(static_cast<uint32_t>(client_.users().dynamic_user_min()),
                                        static_cast<uint32_t>(client_.users().dynamic_user_max()));
    make_networks();
    artifacts_ =
        std::make_unique<Artifacts>(client_, *users_, options_.libexec_dir + "/drover-confined", boot_id_);
    integrations_ = std::make_unique<Integrations>(io_, options_, client_.state_dir());
    const auto sign = [this](const std::string& alloc_id, const model::Service& service, auto done) {
        sign_service_identity(cluster_, identity_, alloc_id, service, token_only(std::move(done)));
    };
    services_ = std::make_unique<NodeServices>(
        io_, [this](auto request, auto done) { link_->update_services(std::move(request), std::move(done)); },
        options_.consuls, identity_.node_id, ServiceLogins{integrations_->tokens(), sign});
    const auto known = [this](const std::string& alloc) { return contents_.allocs.contains(alloc); };
    integrations_->tokens()->end_unknown(known);
    csi_ = std::make_unique<Csi>(
        client_.state_dir(), boot_id_, CsiServers{cluster_, identity_.node_id, identity_.secret_id},
        [this] { change_node([this](model::Node& own) { csi_->plugins.apply(own); }); });
    csi_->end_unknown([&, kept = find_instances(task_state_dir(client_))](const std::string& alloc) {
        return known(alloc) || kept.contains(alloc);
    });
    runner_deps_ = wire_runners(
        {.io = io_,
         .pool = *pool_,
         .end_pool = *end_pool_,
         .removal_pool = *removal_pool_,
         .store = *store_,
         .users = *users_,
         .logs = *logd_,
         .networks = *networks_,
         .artifacts = *artifacts_,
         .cluster = cluster_,
         .sockets = *options_.sockets,
         .services = *services_,
         .csi = *csi_,
         .consuls = options_.consuls,
         .vaults = options_.vaults,
         .tokens = integrations_->tokens(),
         .peers = *options_.peers,
         .driver = [this](const std::string& name) { return host_->driver(name); },
         .node = [this] { return this->node(); },
         .reserve = [this](const auto& given, const auto& task) { return devices_->reserve(given, task); },
         .device_fault = [this](const auto& given) { return devices_->trouble(given); },
         .client = client_,
         .region = options_.config->region(),
         .boot_id = boot_id_,
         .logd_binary = options_.libexec_dir + "/drover-logd",
         .device_claims = device_claims_.get(),
         .prober = &prober_,
         .volume_monitor = volume_monitor_.get(),
         .gpus = gpus_.get(),
         .node_check = node_check_.get(),
         .conditions = &conditions_,
         .libexec_dir = options_.libexec_dir,
         .device_stats = [this] { return devices_->stats(); }});
    registry_ = std::make_unique<AllocRegistry>(*runner_deps_, collect_rules(client_),
                                                [this](std::unique_ptr<model::Allocation> update) {
                                                    metrics_->reported(*update);
                                                    protector_->update_soon();
                                                    link_->update(std::move(update));
                                                });
    metrics_ =
        std::make_unique<NodeMetrics>(NodeMetrics::Sources{*registry_, *host_, *devices_, logd_.get()},
                                      options_.config->telemetry(), *this->node(), client_.alloc_dir());
    disks_ = std::make_unique<DiskMonitor>(
        with_data_root({client_.state_dir(), client_.alloc_dir()}, *options_.config), client_.alloc_dir(),
        *registry_, [this] { change_node([this](model::Node& own) { disks_->apply(own); }); });
    make_link();
    volumes_->restore(boot_id_);
    volume_monitor_->start();
    device_claims_->load(store_->take_device_claims(), known);
    make_service();
    task_events_ = host_->on_task_event([this](const auto& event) { registry_->driver_event(event); });
    logd_->on_event([this](const LogEvent& event) { registry_->log_event(event); });
    registry_->load(std::move(contents_.allocs));
    if (options_.shutting_down) registry_->begin_shutdown();
    device_claims_->begin_releases([this] { return runner_deps_->tasks.reaper->abandoned(); });
    disks_->start([this] { return volumes_->created(); });
    oom_watcher_ = std::make_unique<OomWatcher>(io_, *registry_);
    host_->when_settled(kSettleNs, [this] {
        node_check_->start();
        link_->start();
    });
    check_gpu_memory_later();
    look_around_later();
    start_trials();
    return {};
}

Status ClientAgent::Impl::open_state() {
    DROVER_TRY(store_, Store::open(client_.state_dir() + "/state.db",
                                   options_.dev ? Durability::Process : Durability::Power));
    contents_ = store_->take_contents();
    if (!contents_.set_aside.empty())
        log::error(kComponent, "state file cannot be used", {{"error", contents_.set_aside}});
    return {};
}

void ClientAgent::Impl::start_threads() {
    pool_ = std::make_unique<boost::asio::thread_pool>(kBlockingThreads);
    end_pool_ = std::make_unique<boost::asio::thread_pool>(kBlockingThreads);
    removal_pool_ = std::make_unique<boost::asio::thread_pool>(
        static_cast<size_t>(std::clamp<int64_t>(client_.gc_parallel_destroys(), 1, kRemovalThreadsMax)));
    for (int i = 0; i < kIoThreads; ++i) threads_.emplace_back([this] { io_.run(); });
}

Status ClientAgent::Impl::start_host() {
    DROVER_CHECK(hide_agent_files(*options_.config, options_.data_dir, options_.config_paths));
    PluginHostOptions host;
    host.state_dir = client_.state_dir();
    host.bundled_plugin_dir = options_.bundled_plugin_dir;
    host.plugin_dir = external_plugin_dir(options_.config->plugin_dir(), options_.data_dir);
    host.blocks = options_.plugins;
    host.check_tasks = [this](const auto& driver, const auto& schema) {
        return check_task_configs(*registry_, driver, schema);
    };
    host.driver_allowlist = list_option(client_, "driver.allowlist");
    host.driver_denylist = denied_drivers(client_);
    host.cgroup_parent = client_.cgroup_parent();
    host.topology = std::shared_ptr<const model::NodeTopology>(
        options_.node, &options_.node->node_resources().processors().topology());
    DROVER_TRY(host_, PluginHost::start(std::move(host), io_));
    const auto sources = [this] { return host_->devices(); };
    const auto changed = [this] { change_node([this](model::Node& node) { apply_devices(node); }); };
    device_claims_ = std::make_shared<DeviceClaims>(io_, *store_, sources, boot_id_, changed);
    devices_ = std::make_unique<DeviceManager>(sources, *device_claims_);
    gpus_ = std::make_unique<AcceleratorMonitor>(*devices_);
    node_check_ = std::make_unique<NodeCheck>(
        client_,
        [this] {
            auto current = *node();
            devices_->apply(current);
            gpus_->apply(current);
            return gpus_->free_gpus(current);
        },
        changed);
    return {};
}

void ClientAgent::Impl::make_networks() {
    networks_ = std::make_unique<AllocNetworks>(client_, boot_id_);
    // The state file may have been lost while tasks still run.
    const Instances kept = find_instances(task_state_dir(client_));
    remove_unknown_networks(
        *networks_, [this](const auto& name) { return host_->driver(name); },
        [&](const auto& id) { return contents_.allocs.contains(id) || kept.contains(id); });
}

void ClientAgent::Impl::make_link() {
    ServerLink::Callbacks callbacks;
    callbacks.node = [this] { return node(); };
    callbacks.region = options_.config->region();
    callbacks.instance_id = identity_.instance_id;
    callbacks.cluster = [this] {  // a -dev server is new each time, and what ran before is to be ended
        return !options_.dev && registry_->has_unfinished() ? identity_.cluster_id : std::string();
    };
    callbacks.registered = [this](const std::string& cluster_id) {
        if (cluster_id.empty() || cluster_id == identity_.cluster_id) return;  // empty: servers of an earlier version
        // Empty servers may be about to restore the former cluster. A node moved from Nomad has none.
        if (!options_.dev && !identity_.cluster_id.empty() && identity_.cluster_id != identity_.node_id)
            registry_->keep_all();
        runner_deps_->tasks.reaper->cluster_changed();
        identity_.cluster_id = cluster_id;
        if (auto saved = save_cluster_id(client_.state_dir(), cluster_id); !saved)
            log::warn(kComponent, "cannot save the cluster ID", {{"error", saved.error().message()}});
    };
    callbacks.released = [this] { registry_->end_hold(); };
    callbacks.wanted = [this](const auto& list) { return registry_->wanted(list); };
    callbacks.apply = [this](const auto& list, std::vector<model::Allocation> allocs) {
        registry_->apply(list, std::move(allocs));
    };
    callbacks.acknowledged = [this](const std::string& id, const std::string& status) {
        registry_->acknowledged(id, status);
    };
    callbacks.known = [this] { services_->table->renew(); };
    callbacks.silent = [this](int64_t ns) { registry_->servers_silent(ns); };
    volumes_ = std::make_shared<HostVolumes>(io_, *volume_monitor_, cluster_, identity_, client_);
    callbacks.volumes_wait = [this] { volumes_->sync(); };
    restores_ = std::make_unique<RestoreReporter>(io_, *pool_, cluster_, identity_, *registry_, *volumes_,
                                                  callbacks.known);
    callbacks.restored = [this](uint64_t index) { restores_->report(index); };
    if (!options_.dev) callbacks.highest_index = [this] { return registry_->highest_index(); };
    prefetcher_ = std::make_unique<Prefetcher>(*runner_deps_, *registry_, cluster_);
    callbacks.prefetches = [this](auto requests) { prefetcher_->sync(std::move(requests)); };
    if (auto* remote = dynamic_cast<RemoteCluster*>(&cluster_))
        callbacks.servers = track_servers(client_.state_dir(), *remote);
    credentials_ = std::make_unique<NodeCredentials>(io_, cluster_, identity_, client_.state_dir(),
                                                     options_.intro_token);
    callbacks.report = [this, usage = std::make_shared<UsageReporter>(core_mhz(*node()))](auto& report) {
        restores_->refresh();
        report = usage->sample(devices_->stats(), mono_now());
        device_claims_->report(report);
        report_plugin_problems(host_->plugins(), host_->devices(), report);
        disks_->report(report);
        if (options_.report_certificates) options_.report_certificates(report);
        runner_deps_->tasks.reaper->report(report);
    };
    callbacks.credentials = credentials_.get();
    link_ = std::make_unique<ServerLink>(io_, cluster_, std::move(callbacks), ServerLink::Timing{});
    driver_changes_ = host_->on_driver_change([this](const DriverStatus& status) {
        if (status.detected) runner_deps_->tasks.reaper->watch(status.name);
        note_missing_driver(status);
        change_node([&](model::Node& node) { advertise_driver(client_, status, node); });
    });
    device_changes_ =
        host_->on_device_change([this] { change_node([this](model::Node& node) { apply_devices(node); }); });
    integrations_->watch([this] { change_node([this](model::Node& node) { integrations_->apply(node); }); });
}

void ClientAgent::Impl::make_service() {
    NodeService::Sources sources;
    sources.node_id = identity_.node_id;
    sources.node_secret = identity_.secret_id;
    sources.credentials = credentials_.get();
    sources.metadata = metadata_.get();
    sources.registry = registry_.get();
    sources.networks = networks_.get();
    sources.io = &io_;
    sources.pool = pool_.get();
    sources.alloc_root = client_.alloc_dir();
    sources.disable_remote_exec = client_.disable_remote_exec();
    sources.core_mhz = core_mhz(*options_.node);
    sources.stats = [this]() -> std::map<std::string, std::map<std::string, std::string>> {
        return {{"client", client_stats(identity_.node_id, *link_, registry_->all().size())}};
    };
    sources.devices = devices_.get();
    sources.gpus = gpus_.get();
    sources.node_check = node_check_.get();
    sources.volumes = volume_monitor_.get();
    sources.metrics = metrics_.get();
    sources.plugins = host_.get();
    sources.checks = &services_->results;
    service_ = std::make_unique<NodeService>(std::move(sources));
}

// Who reads the node goes on with the one it has.
void ClientAgent::Impl::change_node(const std::function<void(model::Node&)>& change) {
    {
        std::lock_guard lock(node_mutex_);
        auto changed = std::make_shared<model::Node>(*node_);
        change(*changed);
        host_->apply_versions(*changed);
        node_ = std::move(changed);
    }
    link_->node_changed();
}

void ClientAgent::Impl::reload(std::shared_ptr<const model::Node> fresh, std::string plugin_dir,
                               std::vector<PluginBlock> plugins) {
    host_->reload(external_plugin_dir(plugin_dir, options_.data_dir), std::move(plugins));
    for (const auto& driver : conditions_.subjects(model::ConditionKind::DriverMissing))
        conditions_.set(model::ConditionKind::DriverMissing, driver, "");  // the operator accepts the loss
    const std::lock_guard lock(machine_mutex_);
    machine_ = *fresh;
    refresher_.refresh(machine_);
    describe_node();
}

// Requires machine_mutex_.
void ClientAgent::Impl::describe_node() {
    runner_deps_->tasks.cores->follow(machine_);
    change_node([&](model::Node& node) {
        node = machine_;
        node.set_id(identity_.node_id);
        node.set_secret_id(identity_.secret_id);
        metadata_->set_static(node);
        metadata_->apply(node);
        for (const auto& status : host_->drivers()) advertise_driver(client_, status, node);
        apply_devices(node);
        integrations_->apply(node);
        csi_->plugins.apply(node);
        disks_->apply(node);
        volume_monitor_->apply(node);
        conditions_.apply(node);
        lost_addresses_.apply(node);
    });
}

// ---- while it runs

void ClientAgent::Impl::apply_devices(model::Node& node) const {
    devices_->apply(node);
    gpus_->apply(node);
    node_check_->apply(node);
}

void ClientAgent::Impl::check_gpu_memory_later() {
    gpu_timer_.expires_after(std::chrono::seconds(2));
    gpu_timer_.async_wait([this](const boost::system::error_code& cancelled) {
        if (cancelled) return;
        // The check may fill free GPUs.
        if (!node_check_->is_running() && gpus_->find_occupied(*node()))
            change_node([this](model::Node& node) { apply_devices(node); });
        if (gpus_->holders().empty()) return check_gpu_memory_later();
        run_on(*pool_, [this] {
            for (const auto& event : gpus_->find_overuse()) registry_->driver_event(event);
            check_gpu_memory_later();
        });
    });
}

void ClientAgent::Impl::look_around_later() {
    gc_timer_.expires_after(std::chrono::nanoseconds(client_.gc_interval()));
    gc_timer_.async_wait([this](const boost::system::error_code& ec) {
        if (ec) return;
        run_on(*pool_, [this] { registry_->collect_by_rules(); });
        // Servers do not announce the deletion of a registered volume.
        if (!volume_monitor_->dynamic_volumes().empty()) volumes_->sync();
        look_around_later();
    });
}

Result<std::unique_ptr<ClientAgent>> ClientAgent::start(ClientOptions options, ports::ClusterPort& cluster) {
    DROVER_ASSERT(options.node && options.sockets && options.peers);
    auto impl = std::make_unique<Impl>(std::move(options), cluster);
    DROVER_CHECK(impl->start().context("start client"));
    return std::unique_ptr<ClientAgent>(new ClientAgent(std::move(impl)));
}

ClientAgent::ClientAgent(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
ClientAgent::~ClientAgent() = default;
void ClientAgent::stop(StopKind kind) {
    impl_->stop(kind);
}
ports::NodePort& ClientAgent::node_port() {
    return impl_->port();
}
PluginHost& ClientAgent::plugins() {
    return impl_->plugins();
}
const Identity& ClientAgent::identity() const {
    return impl_->identity();
}
Status ClientAgent::health() const {
    return impl_->health();
}
void ClientAgent::reload(std::shared_ptr<const model::Node> node, std::string plugin_dir,
                         std::vector<PluginBlock> plugins) {
    impl_->reload(std::move(node), std::move(plugin_dir), std::move(plugins));
}

}  // namespace drover::agent
