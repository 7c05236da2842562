// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/requester.h"

#include <algorithm>

#include "base/escape.h"
#include "base/strings.h"
#include "http/service_error.h"

namespace drover::agent {
namespace {

constexpr int64_t kAttemptNs = kMinute;  // for a listing, checksum file or revalidation
constexpr int kRedirectsMax = 10;
constexpr size_t kRegionBytesMax = 64;
constexpr size_t kRedactedBytesMin = 6;  // shorter values would match ordinary words

// Removes what a server may repeat from a request. service_error() knows only the usual names of
// credentials, but a job may put one in any header, in the query or before the host.
std::string without_request_secrets(std::string text, const http::Request& request) {
    std::vector<std::string> secrets;
    if (const auto url = http::parse_url(request.url)) {
        if (const size_t query = url->target.find('?'); query != std::string::npos)
            secrets.push_back(url->target.substr(query + 1));
        secrets.push_back(base64_encode(url->user_info));
        secrets.push_back(url->user_info.substr(url->user_info.find(':') + 1));
    }
    for (const auto& [name, value] : request.headers) secrets.push_back(value);
    for (const std::string& secret : secrets)
        if (secret.size() >= kRedactedBytesMin) text = replace_all(text, secret, "[redacted]");
    return text;
}

}  // namespace

struct Requester::Attempt {
    http::Request request;
    // The response, if one has arrived:
    int status = 0;
    http::Headers headers;
    bool redirected = false;
    bool made_progress = false;

    void record(const http::Exchange& response) {
        status = response.status();
        headers = response.headers();
        redirected = !response.redirect_target().empty();
    }

    Error explain(Error error) const {
        if (status < 300) return error;
        std::string message = without_request_secrets(error.message(), request);
        const std::string_view region = http::find_header(headers, "x-amz-bucket-region");
        const std::string_view authorization = http::find_header(request.headers, "authorization");
        // S3 also names the region in errors that have other causes.
        const bool wrong_region =
            authorization.starts_with("AWS4-")
                ? authorization.find(fmt::format("/{}/s3/", region)) == std::string::npos
                : status < 400;
        if (!region.empty() && wrong_region)
            message += fmt::format(" (the bucket is in region {}: name that region in the source)",
                                   visible(region.substr(0, kRegionBytesMax)));
        else if (redirected && !authorization.empty() && error.code() == Code::PermissionDenied)
            message += " (after a redirect; credentials are not sent to another host)";
        return {error.code(), std::move(message), error.retry()};
    }
};

Status Requester::retry(const RequestFactory& make_request,
                        const std::function<Status(Attempt&)>& send) const {
    for (http::Retrier retrier(policy_, &canceller_);;) {
        Attempt attempt;
        DROVER_TRY(attempt.request, make_request(canceller_));
        attempt.request.canceller = &canceller_;
        attempt.request.redirects_max = kRedirectsMax;
        Status sent = send(attempt);
        if (sent) return {};
        if (attempt.made_progress) retrier.reset();
        DROVER_CHECK(retrier.wait(attempt.explain(std::move(sent).error()), attempt.headers));
    }
}

int64_t Requester::attempt_deadline() const {
    return std::min(policy_.deadline, mono_now() + kAttemptNs);
}

Result<std::string> Requester::read(const RequestFactory& make_request, uint64_t bytes_max) const {
    std::string body;
    DROVER_CHECK(retry(make_request, [&](Attempt& attempt) -> Status {
        const int64_t deadline = attempt_deadline();
        DROVER_TRY(const auto response, client_.begin(attempt.request, deadline));
        attempt.record(*response);
        if (attempt.status != 200)
            return http::service_error(attempt.request, http::read_error_response(*response));
        DROVER_TRY(body, response->read_all(deadline, bytes_max));
        return {};
    }));
    return body;
}

Status Requester::download(const RequestFactory& make_request, int file, http::ContentVersion& version,
                           http::DownloadOptions options) const {
    const auto report_progress = options.progress;
    uint64_t received_max = 0;
    options.deadline = policy_.deadline;
    return retry(make_request, [&](Attempt& attempt) {
        options.on_response = [&](const http::Exchange& response) { attempt.record(response); };
        options.progress = [&](uint64_t received, uint64_t total) {
            attempt.made_progress = attempt.made_progress || received > received_max;
            received_max = std::max(received_max, received);
            if (report_progress) report_progress(received, total);
        };
        return http::download(client_, attempt.request, file, version, options);
    });
}

Result<bool> Requester::is_unchanged(const RequestFactory& make_request,
                                     const http::ContentVersion& version) const {
    const std::string& validator = version.validator;
    if (validator.empty()) return false;
    bool unchanged = false;
    DROVER_CHECK(retry(make_request, [&](Attempt& attempt) -> Status {
        http::Request request = attempt.request;
        request.headers.emplace_back(http::is_entity_tag(validator) ? "If-None-Match" : "If-Modified-Since",
                                     validator);
        DROVER_TRY(const auto response, client_.begin(std::move(request), attempt_deadline()));
        attempt.record(*response);
        unchanged = attempt.status == 304 && http::location_of(*response, validator) == version.location;
        if (attempt.status < 400) return {};
        // After a permanent error, the caller downloads again: the server may only have rejected the
        // condition.
        Error error = http::service_error(attempt.request, http::read_error_response(*response));
        return error.retry() == Retry::Yes ? Status(std::move(error)) : Status();
    }));
    return unchanged;
}

}  // namespace drover::agent
