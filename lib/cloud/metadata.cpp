// SPDX-License-Identifier: Apache-2.0
#include "cloud/metadata.h"

#include <algorithm>

#include "base/strings.h"
#include "cloud/limits.h"
#include "http/service_error.h"

namespace drover::cloud {
namespace {

constexpr const char* kLinkLocalService = "http://169.254.169.254";

bool is_silence(const Error& error) {
    const http::Cause cause = http::cause_of(error);
    return cause == http::Cause::Lookup || cause == http::Cause::Connect || cause == http::Cause::Timeout;
}

Error metadata_error(const http::Request& request, const http::Response& response) {
    Error error = http::service_error(request, response);
    // Azure's service returns 410 while it is being updated.
    return response.status == 410 ? Error(Code::Unavailable, error.message(), Retry::Yes) : error;
}

}  // namespace

MetadataService::MetadataService(const Session& session, Options options)
    : session_(session),
      options_(std::move(options)),
      responded_(options_.presence == Presence::Configured) {}

Result<std::string> MetadataService::get(const std::string& path) {
    if (options_.protocol == Protocol::Aws && !aws_token_) DROVER_CHECK(request_aws_token());
    for (bool renewed = false;; renewed = true) {
        http::Request request{.url = options_.url + path, .headers = options_.headers};
        if (aws_token_ && !aws_token_->empty())
            request.headers.emplace_back("X-aws-ec2-metadata-token", *aws_token_);
        auto response = send(request);
        if (!response) return explain_failure(std::move(response).error());
        if (response->status == 200) return std::move(response->body);
        if (options_.protocol != Protocol::Aws || response->status != 401 || renewed)
            return explain_rejection(request, *response);
        DROVER_CHECK(request_aws_token());
    }
}

// Falls back to IMDSv1 if the service refuses a token for good, or if the response does not arrive: its hop
// limit can keep it from reaching a container.
Status MetadataService::request_aws_token() {
    auto response = send({.method = "PUT",
                          .url = options_.url + "api/token",
                          .headers = {{"X-aws-ec2-metadata-token-ttl-seconds", "300"}}});
    aws_token_timed_out_ = !response && response.error().code() == Code::DeadlineExceeded;
    if (!response && !aws_token_timed_out_) return explain_failure(std::move(response).error());
    aws_token_ = response && response->status == 200 ? std::string(trim(response->body)) : "";
    return {};
}

// Returns the first response that is not a transient failure.
Result<http::Response> MetadataService::send(const http::Request& request) {
    for (http::Retrier retrier(session_.retry_policy(), &session_.canceller());;) {
        auto response = send_once(request);
        if (!response && !responded_ && is_silence(response.error())) return response;
        if (!response && request.method == "PUT" && response.error().code() == Code::DeadlineExceeded)
            return response;  // see request_aws_token()
        responded_ = true;
        if (!response) {
            DROVER_CHECK(retrier.wait(std::move(response).error()));
            continue;
        }
        if (response->status < 400) return response;
        Error error = metadata_error(request, *response);
        if (error.retry() == Retry::No) return response;
        DROVER_CHECK(retrier.wait(std::move(error), response->headers));
    }
}

Result<http::Response> MetadataService::send_once(http::Request request) {
    request.canceller = &session_.canceller();
    for (int redirects = 0;; ++redirects) {
        const int64_t timeout = std::min(session_.remaining_ns(), kMetadataNs);
        DROVER_TRY(http::Response response, client_.call(request, timeout, kCredentialsBytesMax));
        const std::string_view location = response.header("location");
        if (response.status / 100 != 3 || location.empty() || redirects == kRedirectsMax) return response;
        DROVER_TRY(const http::Url from, http::parse_url(request.url));
        const auto to = http::resolve_url(from, location);
        if (!to || to->origin() != from.origin()) return response;
        request.url = to->text();
    }
}

Error MetadataService::explain_failure(Error error) const {
    if (options_.presence == Presence::Unknown && !responded_ && is_silence(error))
        error = Error(Code::NotFound, error.message());
    return std::move(error).context("metadata service");
}

Error MetadataService::explain_rejection(const http::Request& request, const http::Response& response) const {
    Error error = metadata_error(request, response).context("metadata service");
    if (response.status == 401 && aws_token_timed_out_)
        return make_error(error.code(),
                          "{} (the request for a token timed out; in a container, raise the instance's "
                          "metadata hop limit or set AWS_EC2_METADATA_DISABLED=true)",
                          error.message());
    const bool other_cloud =
        (options_.protocol == Protocol::Aws && aws_token_ == "" && response.status != 401) ||
        (options_.protocol == Protocol::Google && response.header("metadata-flavor") != "Google");
    if (other_cloud && options_.presence == Presence::Unknown) return {Code::NotFound, error.message()};
    return error;
}

Result<MetadataService> aws_metadata_service(const Session& session, const AwsSettings& settings) {
    if (settings.metadata_disabled)
        return make_error(Code::NotFound, "metadata service: AWS_EC2_METADATA_DISABLED is set");
    return MetadataService(
        session, {.url = settings.metadata_url + "/latest/", .protocol = MetadataService::Protocol::Aws});
}

Result<std::string> aws_instance_region(const Session& session, const AwsSettings& settings) {
    DROVER_TRY(MetadataService service, aws_metadata_service(session, settings));
    return service.get("meta-data/placement/region");
}

Result<std::string> google_metadata(const Session& session, const std::string& path) {
    const std::string base = session.environment().url({"GCE_METADATA_HOST"}, kLinkLocalService, "http");
    return MetadataService(session, {.url = base + "/computeMetadata/v1/",
                                     .headers = {{"Metadata-Flavor", "Google"}},
                                     .protocol = MetadataService::Protocol::Google})
        .get(path);
}

Result<std::string> azure_metadata(const Session& session, const std::string& path) {
    const std::string base =
        session.environment().url({"AZURE_POD_IDENTITY_AUTHORITY_HOST"}, kLinkLocalService, "http");
    return MetadataService(session, {.url = base + "/metadata/", .headers = {{"Metadata", "true"}}})
        .get(path);
}

}  // namespace drover::cloud
