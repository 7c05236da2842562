// SPDX-License-Identifier: Apache-2.0
// Creates a cluster. Until ACLs are bootstrapped, any caller could claim the management token. A temporary
// agent therefore creates the cluster, and accepts requests only on its Unix socket.
#include <poll.h>
#include <sys/wait.h>

#include <csignal>

#include "agent/common/failpoint.h"
#include "api/client/request_failure.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "cli/cluster/setup_machine.h"
#include "cli/cluster/setup_remote.h"
#include "crypto/aead.h"
#include "hcl/value.h"
#include "model/json/json.h"
#include "proto/cluster/cluster.pb.h"
#include "tls/cluster_ca.h"
#include "tls/join_token.h"

namespace drover::cli {
namespace {

// Paths relative to the data directory. The token's file also marks the directory as that of an unfinished
// init.
constexpr std::string_view kPendingTokenFile = "init-token";
constexpr std::string_view kTemporaryConfigDir = "init";

bool exits_within(const Launched& process, int timeout_ms) {
    pollfd exited{process.pidfd.get(), POLLIN, 0};
    return ::poll(&exited, 1, timeout_ms) > 0;
}

void stop_temporary_agent(const Launched& process) {
    constexpr int kStopTimeoutMs = 30'000;
    ::kill(process.pid, SIGINT);
    if (!exits_within(process, kStopTimeoutMs)) ::kill(process.pid, SIGKILL);
    ::waitpid(process.pid, nullptr, 0);
}

// Both TLS ports require a certificate from a CA whose key is discarded here.
Result<Launched> start_temporary_agent(const MachineSetup& machine, Owner user) {
    const auto name = fmt::format("server.{}.nomad", machine.config().region());
    DROVER_TRY(const auto ca, tls::Authority::create({{{"CN", "drover cluster init"}}, 365, {}}));
    DROVER_TRY(const auto certificate, ca.issue(name, {name}, 365));
    DROVER_TRY(const auto gossip_key, crypto::Key::random());
    cluster::EnrollResponse cluster;
    cluster.set_region(machine.config().region());
    cluster.set_gossip_key(base64_encode(gossip_key.bytes()));
    DROVER_TRY(const auto config, machine.render(cluster));
    DROVER_TRY(const auto directory, machine.data().ensure_dir(kTemporaryConfigDir, {0700, user}));
    const auto overrides = fmt::format(R"(
leave_on_interrupt = false
server {{ bootstrap_expect = 1 }}
client {{ enabled = false }}
tls {{
  verify_https_client = true
  ca_file             = {0}
  cert_file           = {1}
  key_file            = {1}
}}
)",
                                       hcl::quote(join_path(directory.path(), "ca.pem")),
                                       hcl::quote(join_path(directory.path(), "agent.pem")));
    DROVER_CHECK(directory.self().set_owner(user));
    DROVER_CHECK(directory.write("ca.pem", ca.pems().pem, {0600, user}));
    DROVER_CHECK(directory.write("agent.pem", certificate.pem + certificate.key_pem, {0600, user}));
    DROVER_CHECK(directory.write("cluster.hcl", config, {0600, user}));
    DROVER_CHECK(directory.write("overrides.hcl", overrides, {0600, user}));
    return machine.service().launch_temporary(directory.path(), machine.lock_fd());
}

Status ensure_acl_bootstrap(daemon::AgentEndpoint server) {
    auto known = server.call("/v1/acl/token/self");
    if (known || is_transient(known.error())) return known;
    std::string secret;
    model::json::append_quoted(secret, std::exchange(server.acl_token, ""));
    return server.call("/v1/acl/bootstrap", fmt::format(R"({{"BootstrapSecret":{}}})", secret));
}

Status ensure_cluster_ca(const daemon::AgentEndpoint& server, int64_t certificate_ttl_ns) {
    auto existing = server.call("/v1/cluster/ca");
    if (existing || existing.error().code() != Code::NotFound) return existing;
    DROVER_TRY(const auto ca, tls::create_cluster_ca());
    cluster::ImportCARequest request;
    request.set_certificate(ca.pems().pem);
    request.set_private_key(ca.pems().key_pem);
    request.set_certificate_ttl(certificate_ttl_ns);
    return server.call("/v1/cluster/ca", model::json::encode(request));
}

Status set_default_isolation(const daemon::AgentEndpoint& server, const std::string& level) {
    constexpr const char* kPath = "/v1/operator/scheduler/configuration";
    if (level.empty()) return {};
    cluster::SchedulerConfigResponse current;
    DROVER_CHECK(server.call(kPath, "", &current));
    current.mutable_scheduler_config()->set_default_isolation(level);
    return server.call(kPath, model::json::encode(current.scheduler_config()));
}

Result<daemon::IssuedCredentials> enroll_local_server(const MachineSetup& machine,
                                                      const daemon::AgentEndpoint& server) {
    DROVER_TRY(const auto token, request_join_token(server, tls::kServerRole, 1));
    return daemon::request_credentials(server, machine.config(), token);
}

// Forgets the etcd prefix, so that the command can be repeated with another one.
Status refuse_occupied_etcd(const MachineSetup& machine) {
    const auto& config = machine.config();
    const auto& separate = config.server().data_dir();
    DROVER_TRY(const auto directory,
               Directory::open((separate.empty() ? config.data_dir() : separate) + "/"));
    DROVER_CHECK(directory.remove("server/etcd"));
    return make_error(Code::FailedPrecondition,
                      "etcd already holds a cluster. If one of its servers is left, remove {} and run "
                      "`drover cluster join` instead. Otherwise set server.log.prefix to an unused prefix, "
                      "repeat this command, and restore a backup (docs/operating/recovery.md)",
                      config.data_dir());
}

Status create_cluster(MachineSetup& machine, const NewCluster& settings) {
    const auto& data = machine.data();
    const bool resumed = data.exists(kPendingTokenFile);
    if (!resumed) DROVER_CHECK(machine.check_vacant());
    DROVER_CHECK(machine.plan(machine.config().region(), ""));
    DROVER_CHECK(machine.create_identity());
    DROVER_TRY(const auto user, machine.transfer_ownership());
    if (!resumed) DROVER_CHECK(data.write(kPendingTokenFile, new_uuid(), {}));
    DROVER_CHECK(daemon::sync_directory(data));
    auto server = machine.service().socket();
    DROVER_TRY(server.acl_token, data.read(kPendingTokenFile, daemon::kCredentialBytesMax));

    DROVER_TRY(const auto process, start_temporary_agent(machine, user));
    auto issued = retry_while_unavailable([&]() -> Result<daemon::IssuedCredentials> {
        if (exits_within(process, 0)) return machine.service().exit_error();
        DROVER_CHECK(server.call("/v1/agent/health"));
        DROVER_CHECK(ensure_acl_bootstrap(server).context("bootstrap ACLs"));
        agent::failpoint("setup_bootstrapped");
        DROVER_CHECK(ensure_cluster_ca(server, settings.certificate_ttl_ns).context("create the CA"));
        DROVER_CHECK(set_default_isolation(server, settings.isolation).context("set the isolation level"));
        return enroll_local_server(machine, server);
    });
    stop_temporary_agent(process);
    DROVER_CHECK(data.remove_all(kTemporaryConfigDir));
    if (!issued && machine.config().server().log().engine() == "etcd" &&
        api::request_reason(issued.error()) == ErrorReason::AclBootstrapDone)
        return refuse_occupied_etcd(machine);
    if (!issued) return issued.error();
    issued->response.clear_servers();  // there is no other server to join
    return machine.commit(*issued);
}

// Renews the certificate, since a restored snapshot may have replaced the CA. Readmits a removed server.
Status refresh_local_server(const MachineSetup& machine, const daemon::AgentEndpoint& server) {
    auto issued = daemon::request_credentials(server, machine.config());
    if (!issued && issued.error().code() == Code::PermissionDenied)
        issued = enroll_local_server(machine, server);
    if (!issued) return issued.error();
    DROVER_CHECK(daemon::store_credentials(machine.config().data_dir(), *issued));
    return machine.service().start();
}

}  // namespace

Result<std::string> request_join_token(const daemon::AgentEndpoint& server, std::string_view role,
                                       uint32_t max_uses) {
    cluster::CreateJoinTokenRequest request;
    request.set_role(std::string(role));
    request.set_max_uses(max_uses);
    cluster::CreateJoinTokenResponse response;
    auto created = server.call("/v1/cluster/tokens", model::json::encode(request), &response);
    if (created) return response.token();
    if (created.error().code() != Code::PermissionDenied)
        return std::move(created).error().context("create a join token");
    return Error(Code::PermissionDenied,
                 "this server is already set up and running, but creating join tokens requires a management "
                 "token: set NOMAD_TOKEN");
}

Result<std::string> init_cluster(MachineSetup& machine, const NewCluster& settings,
                                 const std::string& known_token) {
    const bool repeated = machine.is_committed();
    if (!repeated) DROVER_CHECK(create_cluster(machine, settings));
    const auto service = machine.service();
    DROVER_CHECK(service.start());
    agent::failpoint("setup_started");
    DROVER_CHECK(service.wait_until_healthy());
    auto server = service.socket();
    server.acl_token =
        machine.data().read(kPendingTokenFile, daemon::kCredentialBytesMax).value_or(known_token);
    if (repeated)
        DROVER_CHECK(retry_while_unavailable([&] { return refresh_local_server(machine, server); }));
    return server.acl_token;
}

Status finish_init(const MachineSetup& machine) {
    return machine.data().remove(kPendingTokenFile);
}

}  // namespace drover::cli
