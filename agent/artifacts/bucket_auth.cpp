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
                                      const std::string& job_namespace, http::Canceller& canceller) {
    DROVER_TRY(auto bucket, (source.kind == Source::Kind::S3 ? s3_bucket : gcs_bucket)(source, environment_));
    auto credentials = of_job(artifact, source);
    if (!credentials) {
        DROVER_TRY(credentials, of_node(artifact, source, *bucket, job_namespace, canceller));
    }
    return BucketAccess{std::move(bucket), std::move(*credentials)};
}

BucketCredentials BucketAuth::cached(const std::string& principal, const Lookup& lookup) {
    const auto current = [this, principal, lookup](http::Canceller& canceller) {
        return cache_.get(principal, unix_now(),
                          [&] { return lookup(cloud::Session(environment_, canceller)); });
    };
    return {.principal = principal, .current = current};
}

std::optional<BucketCredentials> BucketAuth::of_job(const Artifact& artifact, const Source& source) {
    if (const std::string id = source.parameter("aws_access_key_id"); !id.empty())
        return fixed_credentials(
            {id, source.parameter("aws_access_key_secret"), source.parameter("aws_access_token")});
    if (source.kind != Source::Kind::Gcs) return std::nullopt;
    if (const std::string key = source.parameter("google_credentials"); !key.empty())
        return cached("key " + hex(crypto::sha256(key)), [key](const cloud::Session& session) {
            return cloud::google_credentials_from_key(session, kStorageScope, key)
                .context("google_credentials");
        });
    constexpr std::string_view kBearer = "bearer ";
    for (const auto& [name, value] : artifact.headers)
        if (to_lower(name) == "authorization" && to_lower(value).starts_with(kBearer))
            return fixed_credentials({.token = value.substr(kBearer.size())});
    return std::nullopt;
}

Result<BucketCredentials> BucketAuth::of_node(const Artifact& artifact, const Source& source,
                                              const Bucket& bucket, const std::string& job_namespace,
                                              http::Canceller& canceller) {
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
    if (s3 && profile.empty() && !shared_.key_id.empty()) return fixed_credentials(shared_);
    if (std::ranges::none_of(namespaces_,
                             [&](const auto& pattern) { return glob_matches(pattern, job_namespace); }))
        return withhold(fmt::format(
            "namespace \"{}\" is not in the client's artifact.node_credentials_namespaces", job_namespace));

    auto credentials =
        cached(s3 ? "node aws " + profile : "node google", [s3, profile](const cloud::Session& session) {
            return s3 ? cloud::aws_credentials(session, profile)
                      : cloud::google_credentials(session, kStorageScope);
        });
    const auto found = credentials.current(canceller);
    if (found) return credentials;
    // A node without credentials can still read public buckets.
    if (found.error().code() == Code::NotFound) return withhold("the node has " + found.error().message());
    return found.error();
}

}  // namespace drover::agent
