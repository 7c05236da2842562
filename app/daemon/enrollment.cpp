// SPDX-License-Identifier: Apache-2.0
#include "daemon/enrollment.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/files.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "model/feature_level.h"
#include "model/json/json.h"
#include "tls/authority.h"

namespace drover::daemon {
namespace {

Code code_for_http_status(int status) {
    if (status == 403) return Code::PermissionDenied;
    if (status == 404) return Code::NotFound;
    return status == 429 || status >= 500 ? Code::Unavailable : Code::InvalidArgument;
}

Result<UniqueFd> open_for_reading(const Directory& directory) {
    UniqueFd fd(::openat(directory.self().fd.get(), ".", O_RDONLY | O_CLOEXEC));
    if (!fd) return Error::from_errno("open " + directory.path());
    return fd;
}

}  // namespace

std::string client_state_dir(const agentconfig::AgentConfig& config) {
    const auto& own = config.client().state_dir();
    return own.empty() ? join_path(config.data_dir(), "client") : own;
}

bool uses_enrolled_certificate(const agentconfig::AgentConfig& config) {
    return config.tls().rpc() &&
           config.tls().cert_file() == join_path(config.data_dir(), kAgentCertificateFile);
}

std::vector<std::string> certificate_hosts(const agentconfig::AgentConfig& config) {
    std::vector<std::string> hosts;
    for (const auto& address : {config.advertise().http(), config.advertise().rpc()})
        if (const auto parsed = parse_host_port(address)) hosts.push_back(parsed->host);
    return hosts;
}

std::string local_http_address(const agentconfig::AgentConfig& config) {
    const auto& all = config.addresses().http();
    const auto host = all.substr(0, all.find(' '));
    return join_host_port(host == "0.0.0.0" ? "127.0.0.1"
                          : host == "::"    ? "::1"
                                            : host,
                          config.ports().http());
}

Status AgentEndpoint::call(std::string_view path, std::string body,
                           google::protobuf::Message* response) const {
    constexpr size_t kErrorBytesMax = 1000;
    http::Request request;
    request.method = body.empty() ? "GET" : "PUT";
    request.url = origin + std::string(path);
    request.body = std::move(body);
    request.canceller = canceller;
    if (!acl_token.empty()) request.headers.emplace_back("X-Nomad-Token", acl_token);
    DROVER_TRY(const auto reply,
               http::Client(options).call(std::move(request), timeout_ns, kCredentialBytesMax));
    if (reply.status != 200)
        return make_error(code_for_http_status(reply.status), "{} (HTTP {})",
                          visible(trim(reply.body).substr(0, kErrorBytesMax)), reply.status);
    return response ? model::json::decode(reply.body, *response).context("invalid response") : Status();
}

Result<std::shared_ptr<tls::Identity>> IssuedCredentials::verify() const {
    DROVER_TRY(auto identity,
               tls::Identity::create({response.trust_bundle(), response.certificate(), key_pem})
                   .context("the issued certificate"));
    if (const auto valid = identity->check(response.certificate()); !valid)
        return make_error(
            Code::Unavailable,
            "the issued certificate is unusable: {}; compare the clocks of this machine and the leader",
            valid.error().message());
    return identity;
}

Result<PreparedEnrollment> prepare_enrollment(const agentconfig::AgentConfig& config) {
    DROVER_TRY(const auto state, Directory::open(client_state_dir(config) + "/"));
    DROVER_TRY(const auto id, state.read(kMachineIdFile, kCredentialBytesMax));
    DROVER_TRY(const auto secret, state.read(kMachineSecretFile, kCredentialBytesMax));
    DROVER_TRY(auto signing, tls::create_signing_request());
    cluster::EnrollRequest request;
    request.set_feature_level(model::kFeatureLevel);
    request.set_node_id(std::string(trim(id)));
    request.set_secret_id(std::string(trim(secret)));
    request.set_name(config.name());
    request.set_csr(signing.pem);
    for (auto& host : certificate_hosts(config)) request.add_hosts(std::move(host));
    return PreparedEnrollment{std::move(request), std::move(signing.key_pem)};
}

Result<IssuedCredentials> request_credentials(const AgentEndpoint& server,
                                              const agentconfig::AgentConfig& config,
                                              const std::string& join_token, const std::string& lineage) {
    DROVER_TRY(auto prepared, prepare_enrollment(config));
    prepared.request.set_token(join_token);
    prepared.request.set_log_lineage(lineage);
    IssuedCredentials issued{{}, std::move(prepared.key_pem)};
    const auto path =
        fmt::format("/v1/cluster/enroll{}", config.server().enabled() ? "?leaderless=true" : "");
    DROVER_CHECK(server.call(path, model::json::encode(prepared.request), &issued.response));
    DROVER_CHECK(issued.verify());
    return issued;
}

Status store_credentials(const std::string& data_dir, const IssuedCredentials& credentials) {
    DROVER_TRY(const auto data, Directory::open(data_dir + "/"));
    DROVER_TRY(const auto directory, data.subdir(kCredentialsDir));
    DROVER_TRY(const auto lock, open_for_reading(directory));
    if (::flock(lock.get(), LOCK_EX) != 0) return Error::from_errno("lock " + directory.path());
    const auto update = [&](std::string_view path, const std::string& text, mode_t mode) -> Status {
        if (text.empty() || data.read(path, kCredentialBytesMax).value_or("") == text) return {};
        DROVER_CHECK(data.write(path, text, {mode, directory.self().owner}));
        return sync_directory(directory);
    };
    const auto& response = credentials.response;
    std::string servers;
    for (const auto& server : response.servers())
        if (!server.http().empty()) servers += server.http() + "\n";
    DROVER_CHECK(update(kEnrollmentServersFile, servers, 0644));
    DROVER_CHECK(update(kTrustBundleFile, response.trust_bundle(), 0644));
    return update(kAgentCertificateFile, response.certificate() + credentials.key_pem, 0600);
}

Status sync_directory(const Directory& directory) {
    DROVER_TRY(const auto fd, open_for_reading(directory));
    if (::fsync(fd.get()) != 0) return Error::from_errno("sync " + directory.path());
    return {};
}

}  // namespace drover::daemon
