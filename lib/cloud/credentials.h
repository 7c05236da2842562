// SPDX-License-Identifier: Apache-2.0
// Finds credentials for AWS, Google Cloud and Azure where their SDKs look. All calls block.
#pragma once
#include <cstdint>
#include <string>

#include "cloud/session.h"

namespace drover::cloud {

// An AWS access key, or an OAuth 2.0 access token alone. All empty means anonymous.
struct Credentials {
    std::string key_id, secret, token;
    int64_t expires_ns = INT64_MAX;  // unix time
};

// Reads AWS_ACCESS_KEY_ID and its companions, which may be unset.
Credentials aws_environment_credentials(const Environment& environment);
// Tries the environment, a web identity token, the shared profile, the container role and the instance role.
// A non-empty `profile` replaces that chain. Returns NotFound only if no source is configured and the
// instance has no role. `region` is that of the request to sign, or empty if unknown; roles are assumed
// there.
Result<Credentials> aws_credentials(const Session& session, const std::string& profile = "",
                                    const std::string& region = "");

// Returns a token from `file` or, if that is empty, from the Application Default Credentials. `scope` is a
// short name such as "compute.readonly". Returns NotFound only if no source has credentials.
Result<Credentials> google_credentials(const Session& session, const std::string& scope,
                                       const std::string& file = "");
// Exchanges the JSON of a service account key or an authorized user for a token. The JSON may be untrusted:
// no file or URL that it names is used.
Result<Credentials> google_credentials_from_key(const Session& session, const std::string& scope,
                                                const std::string& json);

struct AzureIdentity {
    std::string authority;  // base URL of Microsoft Entra ID
    std::string tenant_id, client_id;
    // Without either of these, the instance's managed identity is used.
    std::string client_secret;
    std::string federated_token_file;  // of a workload identity
};
Result<Credentials> azure_credentials(const Session& session, const AzureIdentity& identity,
                                      const std::string& resource);

}  // namespace drover::cloud
