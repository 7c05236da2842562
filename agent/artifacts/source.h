// SPDX-License-Identifier: Apache-2.0
// Parses an artifact's source URL and options, which use go-getter syntax.
#pragma once
#include <map>
#include <string>

#include "base/result.h"

namespace drover::agent {

struct Source {
    enum class Kind { Http, S3, Git, Gcs };
    Kind kind = Kind::Http;
    std::string url;     // without the subdirectory and the recognized options
    std::string folder;  // subdirectory to extract, such as "app-*/bin"; empty for everything
    std::string name;    // file name from the URL or the `filename` option; may be empty
    std::string format;  // "tar", "zip", "raw" (one compressed file), or empty to skip unpacking
    std::string checksum;
    // For Git: ref, depth, sshkey. For S3: region, version, aws_access_key_id, aws_access_key_secret,
    // aws_access_token, aws_profile. For GCS: generation, google_credentials.
    std::map<std::string, std::string> parameters;

    std::string parameter(const std::string& name) const {
        const auto found = parameters.find(name);
        return found == parameters.end() ? std::string() : found->second;
    }
};

// Entries of the `options` block override the URL's query parameters.
Result<Source> parse_source(const std::string& text, const std::map<std::string, std::string>& options);

// Strips credentials and query parameters from a source, for events and error messages.
std::string display_source(const std::string& text);

}  // namespace drover::agent
