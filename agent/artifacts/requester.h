// SPDX-License-Identifier: Apache-2.0
// Sends every HTTP request for an artifact, under the shared retry policy. All calls block.
#pragma once
#include <functional>
#include <string>

#include "http/download.h"
#include "http/retry.h"

namespace drover::agent {

// Called for each attempt, since credentials and signatures expire. Its errors are not retried.
using RequestFactory = std::function<Result<http::Request>(http::Canceller&)>;

// Follows redirects. Errors quote the service's message and the bucket's region, but no secret of the
// request.
class Requester {
 public:
    // `client` and `canceller` must outlive this object. All calls end by the policy's deadline.
    Requester(const http::Client& client, http::Canceller& canceller, http::RetryPolicy policy)
        : client_(client), canceller_(canceller), policy_(std::move(policy)) {}

    // Returns the body of a response with status 200.
    Result<std::string> read(const RequestFactory& make_request, uint64_t bytes_max) const;
    // Like http::download(). An attempt that gets further than all earlier ones does not count as a failure.
    Status download(const RequestFactory& make_request, int file, http::ContentVersion& version,
                    http::DownloadOptions options) const;
    // Revalidates a cached file with a conditional request. Returns an error if the service is unavailable.
    Result<bool> is_unchanged(const RequestFactory& make_request, const http::ContentVersion& version) const;

 private:
    struct Attempt;
    Status retry(const RequestFactory& make_request, const std::function<Status(Attempt&)>& send) const;
    int64_t attempt_deadline() const;

    const http::Client& client_;
    http::Canceller& canceller_;
    const http::RetryPolicy policy_;
};

}  // namespace drover::agent
