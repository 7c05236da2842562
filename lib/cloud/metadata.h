// SPDX-License-Identifier: Apache-2.0
// Reads from instance metadata services and container credential endpoints.
#pragma once
#include <cstdint>
#include <optional>
#include <string>

#include "cloud/aws_settings.h"
#include "cloud/session.h"

namespace drover::cloud {

// Never uses a proxy, and follows redirects only within the origin. Once the service has responded or closed
// a connection, all transient failures are retried. Not thread-safe.
class MetadataService {
 public:
    enum class Protocol : uint8_t { Plain, Aws, Google };
    // Decides what it means if nothing responds to the first request.
    enum class Presence : uint8_t {
        Unknown,     // NotFound, as is a rejection by another cloud's service at the same address
        Expected,    // an error, without retries
        Configured,  // a transient failure
    };
    struct Options {
        std::string url;  // paths are appended to it; for AWS, it ends in "/latest/"
        http::Headers headers = {};
        Protocol protocol = Protocol::Plain;
        Presence presence = Presence::Unknown;
    };

    // `session` must outlive this object.
    MetadataService(const Session& session, Options options);

    // Returns NotFound if the value does not exist.
    Result<std::string> get(const std::string& path);

 private:
    Status request_aws_token();
    Result<http::Response> send(const http::Request& request);
    Result<http::Response> send_once(http::Request request);
    Error explain_failure(Error error) const;
    Error explain_rejection(const http::Request& request, const http::Response& response) const;

    const Session& session_;
    const Options options_;
    const http::Client client_;
    bool responded_;
    std::optional<std::string> aws_token_;  // empty for IMDSv1; nullopt until it has been requested
    bool aws_token_timed_out_ = false;
};

// These return NotFound outside their cloud.
Result<MetadataService> aws_metadata_service(const Session& session, const AwsSettings& settings);
Result<std::string> aws_instance_region(const Session& session, const AwsSettings& settings);
Result<std::string> google_metadata(const Session& session,
                                    const std::string& path);  // below /computeMetadata/v1/
Result<std::string> azure_metadata(const Session& session, const std::string& path);  // below /metadata/

}  // namespace drover::cloud
