// SPDX-License-Identifier: Apache-2.0
// Builds requests for object storage and parses its listings. No I/O.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "agent/artifacts/source.h"
#include "cloud/aws_settings.h"
#include "cloud/credentials.h"

namespace drover::agent {

struct ListedObject {
    std::string key;
    std::string version;  // changes with the content; empty if the listing has none
};

struct ObjectPage {
    std::vector<ListedObject> objects;
    std::string next;  // page token; empty on the last page
};

// The bucket that a source names.
class Bucket {
 public:
    virtual ~Bucket() = default;

    // Returns the source's key, which names one object or a folder.
    virtual const std::string& key() const = 0;
    // Returns the prefix of the objects in that folder.
    std::string prefix() const { return key().empty() || key().ends_with('/') ? key() : key() + "/"; }
    // Returns true if requests go to the cloud's own service over TLS, or to the operator's endpoint.
    virtual bool has_trusted_endpoint() const = 0;
    // Returns the AWS region that the source names, or an empty string.
    virtual std::string region() const { return {}; }
    // Returns the file of CAs that replace the system's for this bucket, or an empty string.
    virtual std::string ca_file() const { return {}; }

    virtual http::Request get(const std::string& object, const cloud::Credentials& credentials) const = 0;
    // Requests one page of the folder. `token` comes from the previous page.
    virtual http::Request list(const std::string& token, const cloud::Credentials& credentials) const = 0;
    virtual Result<ObjectPage> parse_page(const std::string& body) const = 0;
};

// The second argument is the agent's, and may override the endpoint.
Result<std::shared_ptr<const Bucket>> s3_bucket(const Source& source, const cloud::AwsSettings& settings);
Result<std::shared_ptr<const Bucket>> gcs_bucket(const Source& source, const cloud::Environment& environment);

}  // namespace drover::agent
