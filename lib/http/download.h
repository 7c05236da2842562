// SPDX-License-Identifier: Apache-2.0
// Resumable HTTP downloads.
#pragma once
#include <cstdint>
#include <functional>
#include <string>

#include "http/client.h"

namespace drover::http {

struct DownloadOptions {
    uint64_t bytes_max = UINT64_MAX;    // size limit for the whole file
    int64_t idle_timeout_ns = kMinute;  // fail if no data arrives for this long
    int64_t deadline = kForever;        // on the monotonic clock
    // Undoes a gzip Content-Encoding. `bytes_max` then limits the decoded size, and the download cannot
    // resume.
    bool decode = false;
    // Called after each chunk. `total` is 0 if the server does not report the size.
    std::function<void(uint64_t received, uint64_t total)> progress;
    // Called with each response before its body is read, for example to keep its Retry-After header.
    std::function<void(const Exchange&)> on_response = {};
};

// What a server has reported about the content that a download began with.
struct ContentVersion {
    std::string validator;  // a strong ETag or the Last-Modified value; empty if the download cannot resume
    std::string weak_tag;
    uint64_t size = 0;      // 0 if unknown
    uint64_t location = 0;  // see location_of()
    bool operator==(const ContentVersion&) const = default;
};

// Returns whether a validator is an ETag rather than a modification time. Some servers omit an ETag's quotes.
bool is_entity_tag(std::string_view validator);

// Returns a hash of the file that redirects led to, or 0 without redirects. A validator only distinguishes
// the versions of one file.
uint64_t location_of(const Exchange& response, std::string_view validator);

// Downloads into the open descriptor `file`. `version` starts empty and is filled in even if the download
// then fails. Pass it again with the same file to resume; the download restarts unless the server confirms
// that the content is unchanged.
// Makes one attempt. Returns ResourceExhausted above bytes_max or on a full disk, and service_error() for an
// unsuccessful response.
Status download(const Client& client, Request request, int file, ContentVersion& version,
                const DownloadOptions& options);

}  // namespace drover::http
