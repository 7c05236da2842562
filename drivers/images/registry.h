// SPDX-License-Identifier: Apache-2.0
// Registry: sends requests about one repository, as the OCI distribution specification describes them, with
// basic or bearer authentication. It does not retry. Thread-safe after connect().
//
// Errors state the cause and the next step, and have Retry::Yes if they are transient. Unauthenticated means
// that access to the image is denied, and NotFound that the registry does not have it.
#pragma once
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

    Registry(Source source, Credentials credentials, Transfer& transfer)
        : source_(std::move(source)), credentials_(std::move(credentials)), transfer_(transfer) {}

    const Source& source() const { return source_; }

    // The following store the headers of an unsuccessful response in `failure`, for http::Retrier.

    // Chooses between HTTPS and HTTP, and logs in.
    Status connect(http::Headers& failure);
    // Returns the digest that the source's tag or digest refers to, or "" if a HEAD request does not reveal
    // it.
    Result<std::string> head_manifest(http::Headers& failure);
    // `version` is a tag or "sha256:...". In the second case, the content is verified.
    Result<std::string> get_manifest(const std::string& version, http::Headers& failure);
    // Requests a blob from `offset` on. The status is 200, 206 or 416.
    Result<Reply> get_blob(const std::string& digest, uint64_t offset, http::Headers& failure);

    // Explains a failure to connect, or to read a response.
    Error connection_error(const Error& cause) const;

 private:
    struct Routed {
        Reply reply;
        bool external = false;  // a redirect has led to another origin
    };

    http::Request make_request(std::string method, const std::string& path, http::Headers headers) const;
    Result<Routed> follow(http::Request request, const std::string& authorization) const;
    Result<Reply> send(const http::Request& request, bool is_blob, http::Headers& failure);
    Status log_in(const http::Exchange& refusal, const std::string& refused, http::Headers& failure);
    Result<std::string> fetch_token(Challenge challenge, http::Headers& failure) const;
    std::string authorization() const;
    std::string repository_path() const;
    Error explain(Code code, std::string_view summary, const Error& cause, Retry retry = Retry::No) const;
    Error status_error(int status, const Error& cause) const;

    const Source source_;
    const Credentials credentials_;
    Transfer& transfer_;
    std::optional<http::Client> client_;
    std::string origin_;
    mutable std::mutex mutex_;
    std::string authorization_;  // the header's value
};

}  // namespace drover::drivers::images
