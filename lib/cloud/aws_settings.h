// SPDX-License-Identifier: Apache-2.0
// The AWS SDKs' settings for endpoints and TLS, and the partitions of AWS.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "cloud/session.h"

namespace drover::cloud {

// Each setting comes from the environment, or else from the profile.
struct AwsSettings {
    // Reads the shared files. An empty `profile` selects the environment's. A profile that does not exist has
    // no settings; aws_credentials() reports it.
    static Result<AwsSettings> load(const Environment& environment, const std::string& profile = "");

    // Returns the URL that the operator has set for "ec2", "s3" or "sts", or an empty string.
    std::string endpoint_override(const std::string& service) const;
    // Returns that URL, or else the service's endpoint in the region. For S3, it contains no bucket name.
    Result<http::Url> endpoint(const std::string& service, const std::string& region) const;

    std::string default_region;  // may be empty
    bool fips = false, dual_stack = false;
    std::map<std::string, std::string> endpoint_overrides;  // by service
    std::string metadata_url;                               // without a path
    bool metadata_disabled = false;
    http::ClientOptions client_options;  // the proxy, and the CA bundle that replaces the system's CAs
};

// Returns true for a name of the form "eu-west-1", whether or not that region exists.
bool is_aws_region(const std::string& name);

// Returns "b.s3.eusc-de-east-1" for "b.s3.eusc-de-east-1.amazonaws.eu", and nullopt for a host outside the
// partitions' domains. Customers control some hosts in these domains.
std::optional<std::string> strip_aws_domain(std::string_view host);

}  // namespace drover::cloud
