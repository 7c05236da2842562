// SPDX-License-Identifier: Apache-2.0
// Chooses the credentials for a bucket: the job's, the node's where the operator allows it, or none.
#pragma once
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "agent/artifacts/artifacts.h"
#include "agent/artifacts/bucket.h"
#include "cloud/credential_cache.h"

namespace drover::agent {

struct BucketCredentials {
    // Separates cache entries, so that a job gets no cached object that its credentials did not download.
    std::string principal;
    // Returns current credentials, which may change during a long download. Blocks.
    std::function<Result<cloud::Credentials>(http::Canceller&)> current;
    std::string anonymous_reason;  // empty if there are credentials

    // Adds that reason to an error that denies access.
    Error explain(Error error) const;
};

struct BucketAccess {
    std::shared_ptr<const Bucket> bucket;
    BucketCredentials credentials;
};

// Thread-safe. Must outlive the results of open().
class BucketAuth {
 public:
    // `shared` holds the access key that set_environment_variables gives to all namespaces, if any.
    BucketAuth(cloud::Environment environment, std::vector<std::string> namespaces, cloud::Credentials shared)
        : environment_(std::move(environment)),
          namespaces_(std::move(namespaces)),
          shared_(std::move(shared)) {}

    // Resolves an S3 or GCS source for a job in the namespace. `retry` applies to credential lookups. Blocks.
    Result<BucketAccess> open(const Artifact& artifact, const Source& source,
                              const std::string& job_namespace, http::Canceller& canceller,
                              const http::RetryPolicy& retry = {});

 private:
    using Lookup = std::function<Result<cloud::Credentials>(const cloud::Session&)>;
    bool allows_node_credentials(const std::string& job_namespace) const;
    Result<std::shared_ptr<const Bucket>> find_bucket(const Source& source,
                                                      const std::string& job_namespace) const;
    BucketCredentials cached(const std::string& principal, const std::string& region, const Lookup& lookup,
                             const http::RetryPolicy& retry);
    Result<std::optional<BucketCredentials>> of_job(const Artifact& artifact, const Source& source,
                                                    const http::RetryPolicy& retry);
    Result<BucketCredentials> of_node(const Artifact& artifact, const Source& source, const Bucket& bucket,
                                      const std::string& job_namespace, http::Canceller& canceller,
                                      const http::RetryPolicy& retry);

    const cloud::Environment environment_;
    const std::vector<std::string> namespaces_;  // patterns from node_credentials_namespaces
    const cloud::Credentials shared_;
    cloud::CredentialCache cache_;
};

}  // namespace drover::agent
