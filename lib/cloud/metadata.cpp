// SPDX-License-Identifier: Apache-2.0
#include "cloud/metadata.h"

#include "base/strings.h"

namespace drover::cloud {
namespace {

constexpr const char* kLinkLocalService = "http://169.254.169.254";

}  // namespace

Result<std::string> aws_metadata(const Session& session, const std::string& path) {
    const Environment& environment = session.environment();
    if (to_lower(environment.get({"AWS_EC2_METADATA_DISABLED"})) == "true")
        return make_error(Code::NotFound, "metadata service: AWS_EC2_METADATA_DISABLED is set");
    const std::string base =
        environment.url({"AWS_EC2_METADATA_SERVICE_ENDPOINT"}, kLinkLocalService, "http");
    const auto token = session.call_metadata({.method = "PUT",
                                              .url = base + "/latest/api/token",
                                              .headers = {{"X-aws-ec2-metadata-token-ttl-seconds", "60"}}});
    // Without a token, try IMDSv1: the token's hop limit can keep it from reaching a container.
    http::Request request{.url = base + "/latest/meta-data/" + path};
    if (token) request.headers.emplace_back("X-aws-ec2-metadata-token", *token);
    return session.call_metadata(std::move(request));
}

Result<std::string> google_metadata(const Session& session, const std::string& path) {
    const std::string base = session.environment().url({"GCE_METADATA_HOST"}, kLinkLocalService, "http");
    return session.call_metadata(
        {.url = base + "/computeMetadata/v1/" + path, .headers = {{"Metadata-Flavor", "Google"}}});
}

Result<std::string> azure_metadata(const Session& session, const std::string& path) {
    const std::string base =
        session.environment().url({"AZURE_POD_IDENTITY_AUTHORITY_HOST"}, kLinkLocalService, "http");
    return session.call_metadata({.url = base + "/metadata/" + path, .headers = {{"Metadata", "true"}}});
}

}  // namespace drover::cloud
