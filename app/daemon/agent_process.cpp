// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_process.h"

#include <csignal>

#include "agent/agent.h"
#include "agent/agent_files.h"
#include "agent/common/client_config.h"
#include "agent/host/config_check.h"
#include "agent/integrations/consul/client.h"
#include "agent/integrations/vault/client.h"
#include "agent/link/known_servers.h"
#include "agent/link/remote_cluster.h"
#include "agent/restart_notice.h"
#include "agent/services/consul_advertiser.h"
#include "api/audit/trail.h"
#include "api/discovery/discovery.h"
#include "api/metrics/exporter.h"
#include "api/server/http_server.h"
#include "api/tunnel/reverse_tunnels.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/host_port.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "daemon/agent_address.h"
#include "daemon/agent_config.h"
#include "daemon/agent_leave.h"
#include "daemon/agent_memory.h"
#include "daemon/agent_protection.h"
#include "daemon/agent_self.h"
#include "daemon/certificate_renewer.h"
#include "daemon/enrollment.h"
#include "daemon/expiry_monitor.h"
#include "daemon/join/auto_joiner.h"
#include "daemon/plugin_installer.h"
#include "fingerprint/fingerprint.h"
#include "http/client.h"
#include "jobspec/agent_config.h"
#include "ports/cluster_port.h"
#include "ports/task_sockets.h"
#include "rpc/certificate_watch.h"
#include "rpc/cluster_tls.h"
#include "server-lite/joinable_server.h"
#include "ui/page.h"

namespace drover::daemon {
namespace {

// The directory of this binary's installation: <prefix>/bin/drover -> <prefix>.
std::string install_prefix() {
    char path[4096];
    ssize_t n = ::readlink("/proc/self/exe", path, sizeof path);
    if (n <= 0) return "/usr";
    std::string binary(path, static_cast<size_t>(n));
    for (int up = 0; up < 2; ++up) {
        size_t slash = binary.find_last_of('/');
        if (slash == std::string::npos) return "/usr";
        binary.resize(slash);
    }
    return binary;
}

std::vector<std::string> http_addresses(const agentconfig::AgentConfig& c) {
    std::vector<std::string> addresses;
    for (const std::string& address : split(c.addresses().http(), ' '))
        if (!address.empty()) addresses.push_back(join_host_port(address, c.ports().http()));
    return addresses;
}

// They are complete (agent_address.h).
Result<std::unique_ptr<discovery::Discovery>> listen_for_discovery(const agentconfig::Discovery& config) {
    discovery::Addresses addresses;
    if (!config.consul_api().empty()) {
        DROVER_TRY(addresses.consul_api, parse_host_port(config.consul_api()));
    }
    if (!config.dns().empty()) {
        DROVER_TRY(addresses.dns, parse_host_port(config.dns()));
    }
    return discovery::Discovery::listen(addresses);
}

// As limits have it, where 0 is for ever.
int64_t handshake_ms(const std::string& text) {
    const int64_t ms = parse_duration(text).value_or(0) / kMillisecond;
    return ms > 0 ? ms : kHour / kMillisecond;
}

// Includes the files in the directories, since they may be links to other places.
std::vector<std::string> all_config_paths(const AgentSettings& settings) {
    auto paths = settings.config_paths;
    paths.insert(paths.end(), settings.config_files.begin(), settings.config_files.end());
    return paths;
}

}  // namespace

AgentProcess::AgentProcess() = default;

AgentProcess::~AgentProcess() {
    stop(agent::StopKind::Orderly);
}

Result<std::unique_ptr<AgentProcess>> AgentProcess::start(AgentSettings settings) {
    std::unique_ptr<AgentProcess> process(new AgentProcess);
    auto& server = *settings.config.mutable_server();
    process->failover_ttl_configured_ = server.has_failover_heartbeat_ttl();
    if (!server.has_failover_heartbeat_ttl())
        server.set_failover_heartbeat_ttl(jobspec::default_agent_config().server().failover_heartbeat_ttl());
    process->settings_ = std::move(settings);
    DROVER_TRY(process->tls_, ports::ClusterTls::create(process->settings_.config));
    if (auto identity = process->tls_->identity())
        process->expiry_ = std::make_unique<ExpiryMonitor>(std::move(identity));
    DROVER_CHECK(make_dirs(process->settings_.data_dir, 0711).context("data_dir"));
    DROVER_CHECK(process->listen_for_http());
    if (const auto& c = process->settings_.config; c.audit().enabled()) {
        DROVER_TRY(process->audit_,
                   api::AuditTrail::open(c.audit(), process->settings_.data_dir, c.advertise().http()));
    }
    if (process->settings_.config.has_discovery()) {
        DROVER_TRY(process->discovery_,
                   listen_for_discovery(process->settings_.config.discovery()).context("discovery"));
    }
    DROVER_TRY(process->consuls_, agent::ConsulClient::create_all(process->settings_.config));
    DROVER_TRY(process->vaults_, agent::VaultClient::create(process->settings_.config));
    process->memory_ = measured_memory_budget(process->settings_.config.server().memory_limit_mb());
    if (process->settings_.config.server().enabled()) DROVER_CHECK(process->start_server().context("server"));
    if (process->settings_.config.client().enabled()) DROVER_CHECK(process->start_client().context("client"));
    process->serve_http();
    if (uses_enrolled_certificate(process->settings_.config)) process->start_renewal();
    if (process->discovery_) process->serve_discovery();
    DROVER_CHECK(process->advertise_and_join());
    return process;
}

// The address first, before anything is started that would have to be stopped again; answers last, for they
// show what the others are.
Status AgentProcess::listen_for_http() {
    const auto& c = settings_.config;
    if (c.tls().http()) {
        DROVER_TRY(const auto protocol,
                   tls::protocol_of(c.tls().tls_min_version(), c.tls().tls_cipher_suites()).context("tls"));
        DROVER_TRY(https_,
                   http::TlsServer::create(tls_->identity(), {protocol, c.tls().verify_https_client()})
                       .context("tls"));
    }
    DROVER_TRY(http_, api::HttpServer::listen(http_addresses(c)).context("http"));
    // For whoever administers this machine, also when the port wants certificates. Not every file system has
    // sockets.
    const auto socket = fmt::format("unix://{}/agent.sock", settings_.data_dir);
    if (const auto local = http_->also_listen(socket); !local)
        log::warn("http", "cannot create the local administration socket",
                  {{"error", local.error().message()}});
    if (is_open())
        log::warn("http",
                  "anyone who can reach the HTTP port has full access and can run programs as root: set "
                  "acl.enabled or tls.verify_https_client",
                  {{"address", http_->addresses().front()}, {"see", "docs/operating/tls.md"}});
    return {};
}

bool AgentProcess::is_open() const {
    const auto& c = settings_.config;
    return http_->beyond_this_machine() && !c.acl().enabled() && !c.tls().verify_https_client();
}

Status AgentProcess::start_server() {
    server::ServerOptions o;
    auto config = std::make_shared<agentconfig::AgentConfig>(settings_.config);
    if (!join_plan(*config).queries.empty()) {  // AutoJoiner then handles the whole list
        config->mutable_server()->clear_retry_join();
        config->mutable_server()->mutable_server_join()->clear_retry_join();
    }
    o.config = std::move(config);
    const std::string& own_dir = settings_.config.server().data_dir();
    if (!settings_.dev) o.data_dir = own_dir.empty() ? settings_.data_dir : own_dir;
    DROVER_TRY(o.keystore_cipher, open_keystore_cipher(settings_.config, settings_.dev));
    o.tls = tls_;
    o.open_http = is_open();
    o.failover_ttl_configured = failover_ttl_configured_;
    o.metrics_token = new_uuid();
    o.memory = memory_;
    o.give_up = [] { ::kill(::getpid(), SIGTERM); };  // as Nomad's agent ends then
    o.check_config = agent::check_task_config;
    server_options_ = std::make_shared<const server::ServerOptions>(o);
    DROVER_TRY(server_, server::JoinableServer::start(std::move(o)));
    cluster_ = &server_->port();
    return {};
}

Result<std::shared_ptr<const model::Node>> AgentProcess::make_node() const {
    return fingerprint::node_from(settings_.config, settings_.data_dir,
                                  settings_.dev ? fingerprint::Clouds::Skip : fingerprint::Clouds::Ask);
}

Status AgentProcess::start_client() {
    const auto& c = settings_.config;
    if (!cluster_) {
        DROVER_TRY(remote_, agent::RemoteCluster::create(join_plan(c).addresses, tls_, c.region()));
        cluster_ = remote_.get();
    }
    auto client = c.client();
    agent::complete_directories(client, settings_.data_dir);
    const auto notice =
        settings_.stop_tasks ? std::jthread() : agent::send_restart_notice(*cluster_, client.state_dir());
    const std::string prefix = install_prefix();
    agent::ClientOptions o;
    o.config = std::make_shared<const agentconfig::AgentConfig>(c);
    o.data_dir = settings_.data_dir;
    o.dev = settings_.dev;
    o.shutting_down = settings_.stop_tasks;
    if (c.client().state_dir().empty()) o.lock = settings_.client_lock;
    DROVER_TRY(o.node, make_node());
    o.bundled_plugin_dir = join_path(prefix, "lib/drover/plugins");
    o.libexec_dir = join_path(prefix, "libexec/drover");
    o.plugins = plugin_blocks(c, settings_.config_files);
    o.config_paths = all_config_paths(settings_);
    o.consuls = consuls_;
    o.vaults = vaults_;
    DROVER_TRY(sockets_, ports::TaskSockets::create());
    o.sockets = sockets_;
    o.intro_token = settings_.intro_token;
    http::ClientOptions peers;
    if (tls_->identity()) peers.tls = {.identity = tls_->identity(), .names = tls_->agent_names("")};
    o.peers = std::make_shared<const http::Client>(std::move(peers));
    const auto certificates = std::make_shared<ports::CertificateWatch>(tls_->identity());
    o.report_certificates = [certificates](model::NodeReport& report) {
        *report.mutable_certificates() = certificates->expiring(unix_now());
    };
    DROVER_TRY(client_, agent::ClientAgent::start(std::move(o), *cluster_));
    start_plugin_installer();
    return {};
}

void AgentProcess::start_plugin_installer() {
    const auto plugin_dir = [this] {
        const std::lock_guard lock(settings_mutex_);
        return plugin_dir_of(settings_.config, settings_.data_dir);
    };
    auto started = PluginInstaller::start(
        {settings_.data_dir, settings_.config_paths, settings_.dev, plugin_dir}, client_->plugins());
    if (started)
        installer_ = std::move(*started);
    else  // not every file system has sockets
        log::warn("agent", "plugin install will not work", {{"error", started.error().message()}});
}

void AgentProcess::start_renewal() {
    const auto load = [this](const IssuedCredentials* unsaved) {
        const std::lock_guard lock(settings_mutex_);
        const auto& c = settings_.config;
        // The operator may have configured other files.
        if (!unsaved || !uses_enrolled_certificate(c)) return tls_->reload(c.tls());
        const bool issued_ca = c.tls().ca_file() == join_path(c.data_dir(), kTrustBundleFile);
        return tls_->replace(issued_ca ? unsaved->response.trust_bundle() : tls_->identity()->pems()->ca,
                             unsaved->response.certificate(), unsaved->key_pem);
    };
    renewer_ = std::make_unique<CertificateRenewer>(
        EnrolledAgent{settings_.config, tls_->identity(), remote_.get(), server_.get(), server_options_},
        load);
}

void AgentProcess::serve_http() {
    const auto& c = settings_.config;
    api::HttpOptions o;
    o.cluster = cluster_;
    o.node = client_ ? &client_->node_port() : nullptr;
    o.server = server_ != nullptr;
    o.members = server_ ? server_->members() : nullptr;
    if (!settings_.dev) o.upload_dir = settings_.data_dir;
    o.prometheus_metrics = c.telemetry().prometheus_metrics();
    o.response_headers.insert(c.http_api_response_headers().begin(), c.http_api_response_headers().end());
    if (c.ui().enabled()) o.page = ui::page_files();
    o.page_policy = jobspec::read_ui_policy(c).sources;
    o.tls = https_;
    o.audit = audit_.get();
    o.tasks = sockets_;
    tunnels_ = std::make_unique<api::ReverseTunnels>(*cluster_);
    o.tunnels = tunnels_.get();
    o.access_control = c.acl().enabled();
    const bool relies_on_loopback = !o.access_control && !https_ && !http_->beyond_this_machine();
    if (relies_on_loopback || !c.http_allowed_hosts().empty()) {
        o.allowed_hosts.assign(c.http_allowed_hosts().begin(), c.http_allowed_hosts().end());
        o.allowed_hosts.push_back(c.advertise().http());  // other agents forward requests to this name
    }
    if (tls_->identity())
        o.agents_tls = [tls = tls_](const std::string& region) {
            return http::TlsOptions{.identity = tls->identity(), .names = tls->agent_names(region)};
        };
    o.limits.connections_per_client_max = static_cast<int>(c.limits().http_max_conns_per_client());
    o.limits.requests_per_client_max = c.limits().http_max_requests_per_client();
    o.limits.handshake_timeout_ms = handshake_ms(c.limits().https_handshake_timeout());
    o.limits.request_bodies_bytes_max = memory_.http_requests();
    o.limits.response_bodies_bytes_max = memory_.http_responses();
    o.agent.memory_exhausted = [this] {
        return memory_.use().pressure() == server::MemoryPressure::Exhausted;
    };
    o.agent.config = [this] {
        const std::lock_guard lock(settings_mutex_);
        return std::make_shared<const agentconfig::AgentConfig>(settings_.config);
    };
    o.agent.config_json = [this] {
        std::lock_guard lock(settings_mutex_);
        return self_config_json(settings_);
    };
    o.agent.health = [this](model::AgentHealthResponse& health) {
        const auto report = [](const Status& status, model::AgentHealth& out) {
            out.set_ok(status.has_value());
            out.set_message(status ? "ok" : status.error().message());
        };
        if (server_) report(server_->health(), *health.mutable_server());
        if (client_) report(client_->health(), *health.mutable_client());
    };
    o.agent.set_servers = [this](const std::vector<std::string>& addresses) {
        return set_servers(addresses);
    };
    o.agent.servers = [this]() -> std::vector<std::string> {
        if (remote_) return remote_->servers();
        return server_ ? std::vector<std::string>{settings_.config.advertise().rpc()}
                       : std::vector<std::string>{};
    };
    o.agent.stats = runtime_stats;
    if (expiry_) o.agent.gauges = [this] { return expiry_->gauges(); };
    o.agent.reload = [] {  // by the one way that there is; agent_main.cpp waits for the signal
        return ::kill(::getpid(), SIGHUP) == 0 ? Status() : Error::from_errno("signal the agent");
    };
    o.agent.shut_down_node = [] {
        return ::kill(::getpid(), SIGPWR) == 0 ? Status() : Error::from_errno("signal the agent");
    };
    http_->serve(std::move(o));
    if (client_)
        tunnels_->listen(client_->node_id(), client_->identity().secret_id,
                         [http = http_.get()](UniqueFd socket) { http->serve_tunnel(std::move(socket)); });
    exporter_ = api::MetricsExporter::start(
        http_->services(), c, server_ ? server_options_->metrics_token : client_->identity().secret_id);
}

void AgentProcess::serve_discovery() {
    const auto& c = settings_.config;
    discovery::consul_api::Self self;
    self.node_id = node_id();
    self.node_name = c.name();
    self.datacenter = c.datacenter();
    if (const auto address = parse_host_port(c.advertise().http())) self.address = address->host;
    self.server = server_ != nullptr;
    if (!client_ && c.acl().enabled())
        log::warn("discovery",
                  "service discovery will find no services: with ACLs, only a client can read the catalog "
                  "from the servers",
                  {{"expected", "client { enabled = true }"}});
    const auto& searched = c.discovery().namespaces();
    discovery_->serve(*cluster_, client_ ? client_->identity().secret_id : "", std::move(self),
                      {{searched.begin(), searched.end()}, c.acl().enabled()});
}

void AgentProcess::leave(const std::function<bool(int64_t)>& interrupted_within) {
    if (client_ && settings_.config.client().has_drain_on_shutdown()) {
        log::info("agent", "draining this node before leaving; another signal stops the agent at once");
        const auto& how = settings_.config.client().drain_on_shutdown();
        if (auto done = drain_node(*cluster_, client_->node_id(), client_->identity().secret_id, how,
                                   interrupted_within);
            !done)
            log::error("agent", "leaving although the node's drain did not finish",
                       {{"error", done.error().message()}});
    }
    joiner_.reset();
    renewer_.reset();  // it would join the servers again
    if (server_) server_->leave();
}

void AgentProcess::stop(agent::StopKind kind) {
    joiner_.reset();
    installer_.reset();
    if (client_ && kind == agent::StopKind::Node)
        client_->stop(kind);  // whoever asked for it sees the API until then
    advert_.reset();
    discovery_.reset();
    renewer_.reset();
    exporter_.reset();
    if (tunnels_) tunnels_->stop();  // first, because it passes connections to the HTTP server
    if (http_) http_->stop();
    http_.reset();
    tunnels_.reset();
    // Without a client nothing was ended of what an earlier one may have left in its state: that waits for
    // the next.
    const bool ended = client_ || !path_exists(settings_.data_dir + "/client/state.db");
    if (client_) client_->stop(kind);
    client_.reset();
    remote_.reset();
    if (server_) server_->stop();
    server_.reset();
    if (settings_.client_lock && ended) {
        ::unlink((settings_.data_dir + "/client/state.db")
                     .c_str());  // first: no other -dev takes over what is left
        if (auto removed = remove_tree(settings_.data_dir); !removed)
            log::error("agent", "cannot remove the -dev data directory",
                       {{"error", removed.error().message()}});
        settings_.client_lock.reset();
    }
}

Status AgentProcess::reload(const agentconfig::AgentConfig& config, const std::vector<std::string>& files) {
    if (audit_) audit_->reopen();
    {
        std::lock_guard lock(settings_mutex_);
        if (!renewer_ || !uses_enrolled_certificate(config) || !renewer_->files_are_outdated())
            DROVER_CHECK(tls_->reload(config.tls()));  // under the lock, since renewal also reloads
        if (renewer_) renewer_->renew_soon();          // `cluster join` may have stored other servers
        *settings_.config.mutable_client()->mutable_meta() = config.client().meta();
        *settings_.config.mutable_plugin() = config.plugin();
        settings_.config.set_plugin_dir(config.plugin_dir());
        settings_.config.mutable_tls()->set_ca_file(config.tls().ca_file());
        settings_.config.mutable_tls()->set_cert_file(config.tls().cert_file());
        settings_.config.mutable_tls()->set_key_file(config.tls().key_file());
        settings_.config.set_log_file(config.log_file());
        settings_.config.set_log_include_location(config.log_include_location());
        settings_.config.set_enable_syslog(config.enable_syslog());
        settings_.config.set_syslog_facility(config.syslog_facility());
        settings_.config.set_log_level(config.log_level());  // this and the next two are in force already
        settings_.config.set_leave_on_interrupt(config.leave_on_interrupt());
        settings_.config.set_leave_on_terminate(config.leave_on_terminate());
        settings_.config_files = files;
    }
    if (!client_) return {};
    if (remote_ && renewer_)
        agent::track_servers(client_state_dir(settings_.config), *remote_);  // after `cluster join`
    DROVER_TRY(auto node, make_node());
    client_->reload(std::move(node), config.plugin_dir(), plugin_blocks(config, files));
    return agent::hide_agent_files(settings_.config, settings_.data_dir, all_config_paths(settings_));
}

std::string AgentProcess::node_id() const {
    return client_ ? client_->node_id() : "";
}

}  // namespace drover::daemon
