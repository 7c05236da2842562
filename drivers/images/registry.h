// SPDX-License-Identifier: Apache-2.0
// Registry: sends requests about one repository, as the OCI distribution specification describes them, with
// basic or bearer authentication. It does not retry. Thread-safe.
//
// Errors state the cause and the next step, and have Retry::Yes unless they are refusals. Unauthenticated
// means that access to the image is denied, and NotFound that the registry does not have it.
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <optional>

#include "drivers/images/challenge.h"
#include "drivers/images/registries_conf.h"
#include "drivers/images/registry_auth.h"
#include "drivers/images/transfer.h"

namespace drover::drivers::images {

class Registry {
 public:
    using Reply = std::unique_ptr<http::Exchange>;

    Registry(Source source, FindCredentials credentials, Transfer& transfer)
        : source_(std::move(source)), find_credentials_(std::move(credentials)), transfer_(transfer) {}

    const Source& source() const { return source_; }

    // The following store the headers of an unsuccessful response in `failure`, for http::Retrier.

    // Chooses between HTTPS and HTTP, and logs in. It must succeed once before the other requests.
    Status connect(http::Headers& failure);
    // Returns the digest that the source's tag or digest refers to, or "" if a HEAD request does not reveal
    // it.
    Result<std::string> head_manifest(http::Headers& failure);
    // `version` is a tag or "sha256:...". In the second case, the content is verified.
    Result<std::string> get_manifest(const std::string& version, http::Headers& failure);
    // Requests a blob from `offset` on. The status is 206, or 200 for the whole blob.
    Result<Reply> get_blob(const std::string& digest, uint64_t offset, http::Headers& failure);

    // Explains a failure to connect, or to read a response.
    Error connection_error(const Error& cause) const;

 private:
    struct Routed {
        Reply reply;
        http::Url url;              // after any redirects
        std::string authorization;  // that was sent there
    };

    Status ping(http::Headers& failure);
    http::Request make_request(std::string method, const std::string& path, http::Headers headers) const;
    Result<Routed> follow(const http::Request& request, int64_t deadline);
    Result<Reply> send(http::Request request, bool is_blob, http::Headers& failure);
    Error blob_error(const Routed& routed, const Error& cause);
    Status log_in(const Routed& refusal, Challenge challenge, http::Headers& failure);
    Result<std::string> fetch_token(Challenge challenge, const Credentials& credentials,
                                    http::Headers& failure) const;
    std::string authorization(const http::Url& url);
    bool is_external(const http::Url& url) const { return url.origin() != home_.origin(); }
    std::string repository_path() const;
    Error explain(Code code, std::string_view summary, const Error& cause, Retry retry = Retry::No) const;
    Error status_error(int status, const Error& cause) const;

    const Source source_;
    const FindCredentials find_credentials_;
    Transfer& transfer_;
    std::mutex connect_mutex_;
    bool connected_ = false;
    std::optional<http::Client> client_;
    http::Url home_;  // of the API, ending in /v2/
    std::mutex login_mutex_;
    std::map<std::string, std::string> authorizations_;  // the header's value, by origin
};

// The sources of an image, in the order in which to ask them for a blob.
using Registries = std::vector<std::unique_ptr<Registry>>;

}  // namespace drover::drivers::images
