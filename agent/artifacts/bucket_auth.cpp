// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/bucket_auth.h"

#include <algorithm>

#include "base/clock.h"
#include "base/glob.h"
#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"

namespace drover::agent {
namespace {

constexpr const char* kStorageScope = "devstorage.read_only";

BucketCredentials fixed_credentials(const cloud::Credentials& keys,
                                    const std::string& anonymous_reason = "") {
    return {.principal = fmt::format("fixed {} {} {}", keys.key_id, keys.secret, keys.token),
            .current = [keys](http::Canceller&) { return keys; },
            .anonymous_reason = anonymous_reason};
}

}  // namespace

Error BucketCredentials::explain(Error error) const {
    if (anonymous_reason.empty() || error.code() != Code::PermissionDenied) return error;
    return make_error(error.code(), "{} (anonymous request: the artifact has no credentials; {})",
                      error.message(), anonymous_reason);
}

Result<BucketAccess> BucketAuth::open(const Artifact& artifact, const Source& source,
                                      const std::string& job_namespace, http::Canceller& canceller,
                                      const http::RetryPolicy& retry) {
    DROVER_TRY(auto bucket, find_bucket(source, job_namespace));
    DROVER_TRY(auto credentials, of_job(artifact, source, retry));
    if (!credentials) {
        DROVER_TRY(credentials, of_node(artifact, source, *bucket, job_namespace, canceller, retry));
    }
    return BucketAccess{std::move(bucket), std::move(*credentials)};
}

bool BucketAuth::allows_node_credentials(const std::string& job_namespace) const {
    return std::ranges::any_of(namespaces_,
                               [&](const auto& pattern) { return glob_matches(pattern, job_namespace); });
}

Result<std::shared_ptr<const Bucket>> BucketAuth::find_bucket(const Source& source,
                                                              const std::string& job_namespace) const {
    if (source.kind == Source::Kind::Gcs) return gcs_bucket(source, environment_);
    const std::string profile = allows_node_credentials(job_namespace) ? source.parameter("aws_profile") : "";
    DROVER_TRY(const auto settings, cloud::AwsSettings::load(environment_, profile));
    return s3_bucket(source, settings);
}

BucketCredentials BucketAuth::cached(const std::string& principal, const std::string& region,
                                     const Lookup& lookup, const http::RetryPolicy& retry) {
    // A role's session may be valid only where it was created.
    const auto current = [this, key = region + " " + principal, lookup, retry](http::Canceller& canceller) {
        return cache_.get(key, unix_now(),
                          [&] { return lookup(cloud::Session(environment_, canceller, retry)); });
    };
    return {.principal = principal, .current = current};
}

Result<std::optional<BucketCredentials>> BucketAuth::of_job(const Artifact& artifact, const Source& source,
                                                            const http::RetryPolicy& retry) {
    const cloud::Credentials keys{source.parameter("aws_access_key_id"),
                                  source.parameter("aws_access_key_secret"),
                                  source.parameter("aws_access_token")};
    if (keys.key_id.empty() != keys.secret.empty())
        return make_error(Code::InvalidArgument,
                          "aws_access_key_id and aws_access_key_secret must be set together");
    if (!keys.key_id.empty()) return std::optional(fixed_credentials(keys));
    if (source.kind != Source::Kind::Gcs) return std::optional<BucketCredentials>();
    if (const std::string key = source.parameter("google_credentials"); !key.empty()) {
        const auto lookup = [key](const cloud::Session& session) {
            return cloud::google_credentials_from_key(session, kStorageScope, key)
                .context("google_credentials");
        };
        return std::optional(cached("key " + hex(crypto::sha256(key)), "", lookup, retry));
    }
    constexpr std::string_view kBearer = "bearer ";
    for (const auto& [name, value] : artifact.headers)
        if (to_lower(name) == "authorization" && to_lower(value).starts_with(kBearer))
            return std::optional(fixed_credentials({.token = value.substr(kBearer.size())}));
    return std::optional<BucketCredentials>();
}

Result<BucketCredentials> BucketAuth::of_node(const Artifact& artifact, const Source& source,
                                              const Bucket& bucket, const std::string& job_namespace,
                                              http::Canceller& canceller, const http::RetryPolicy& retry) {
    const bool s3 = source.kind == Source::Kind::S3;
    const std::string profile = source.parameter("aws_profile");
    const auto withhold = [&](const std::string& reason) -> Result<BucketCredentials> {
        if (!profile.empty()) return make_error(Code::PermissionDenied, "aws_profile: {}", reason);
        return fixed_credentials({}, reason);
    };
    if (!bucket.has_trusted_endpoint())
        return withhold(
            "node credentials are only sent to Amazon S3 over HTTPS, or to the agent's AWS_ENDPOINT_URL_S3");
    if (artifact.insecure) return withhold("node credentials are not sent with insecure = true");
    if (s3 && profile.empty() && shared_.key_id.empty() != shared_.secret.empty())
        return make_error(Code::FailedPrecondition,
                          "the client's artifact.set_environment_variables shares half of an access key: "
                          "expected both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    if (s3 && profile.empty() && !shared_.key_id.empty()) return fixed_credentials(shared_);
    if (!allows_node_credentials(job_namespace))
        return withhold(fmt::format(
            "namespace \"{}\" is not in the client's artifact.node_credentials_namespaces", job_namespace));

    const auto lookup = [s3, profile, region = bucket.region()](const cloud::Session& session) {
        return s3 ? cloud::aws_credentials(session, profile, region)
                  : cloud::google_credentials(session, kStorageScope);
    };
    auto credentials = cached(s3 ? "node aws " + profile : "node google", bucket.region(), lookup, retry);
    const auto found = credentials.current(canceller);
    if (found) return credentials;
    // A node without credentials can still read public buckets.
    if (found.error().code() == Code::NotFound) return withhold("the node has " + found.error().message());
    return found.error();
}

}  // namespace drover::agent
