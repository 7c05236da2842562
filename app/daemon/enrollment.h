// SPDX-License-Identifier: Apache-2.0
// The machine's side of enrollment: requests certificates from the cluster CA, and stores them in the data
// directory. Shared by `cluster init`, `cluster join` and the agent's renewal.
#pragma once
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/directory.h"
#include "http/client.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/enrollment.pb.h"

namespace drover::daemon {

// Paths relative to the data directory.
inline constexpr std::string_view kCredentialsDir = "tls";
inline constexpr std::string_view kTrustBundleFile = "tls/ca.pem";
// Holds both the certificate chain and its key, so that one rename replaces them together.
inline constexpr std::string_view kAgentCertificateFile = "tls/agent.pem";
inline constexpr std::string_view kEnrollmentServersFile = "tls/servers";  // one HTTPS HOST:PORT per line

// The machine's ID and secret, relative to client_state_dir(). A client uses them as those of its node.
inline constexpr std::string_view kMachineIdFile = "client-id", kMachineSecretFile = "secret-id";
inline constexpr uint64_t kCredentialBytesMax = 1u << 20;

std::string client_state_dir(const agentconfig::AgentConfig& config);
// Returns true if the agent is configured to use the certificate that it renews by itself.
bool uses_enrolled_certificate(const agentconfig::AgentConfig& config);
// Returns the hosts that a server's certificate should list. The configuration's addresses must be complete.
std::vector<std::string> certificate_hosts(const agentconfig::AgentConfig& config);
// Returns the HOST:PORT at which this machine reaches its own agent. The advertised one may be behind NAT.
std::string local_http_address(const agentconfig::AgentConfig& config);

// An agent's HTTP API. Unlike api::Client it is cancellable, and takes no settings from the environment.
struct AgentEndpoint {
    std::string origin;  // "https://HOST:PORT"
    http::ClientOptions options;
    std::string acl_token;
    int64_t timeout_ns = 30 * kSecond;
    http::Canceller* canceller = nullptr;

    // Sends a PUT with the JSON `body`, or a GET if it is empty. Status 403 gives PermissionDenied, 404 gives
    // NotFound, and 429 or 5xx give Unavailable.
    Status call(std::string_view path, std::string body = "",
                google::protobuf::Message* response = nullptr) const;
};

struct IssuedCredentials {
    cluster::EnrollResponse response;
    std::string key_pem;

    // Checks the certificate against the key, the trust bundle and this machine's clock.
    Result<std::shared_ptr<tls::Identity>> verify() const;
};

struct PreparedEnrollment {
    cluster::EnrollRequest request;  // without a join token
    std::string key_pem;
};
// Generates a key, and this machine's request for its certificate.
Result<PreparedEnrollment> prepare_enrollment(const agentconfig::AgentConfig& config);

// Generates a key and requests a certificate for it. Without a join token, the machine must be enrolled.
// An enrolled server gets a `stale` response if there is no leader.
Result<IssuedCredentials> request_credentials(const AgentEndpoint& server,
                                              const agentconfig::AgentConfig& config,
                                              const std::string& join_token = "",
                                              const std::string& lineage = "");

// Writes the files durably, with the owner of their directory. The agent can start and renew after a crash at
// any point. Safe to call from several processes.
Status store_credentials(const std::string& data_dir, const IssuedCredentials& credentials);

// Makes the directory's entries durable.
Status sync_directory(const Directory& directory);

}  // namespace drover::daemon
