// SPDX-License-Identifier: Apache-2.0
// Requests that use an ExecSession for something other than a command: port forwarding and file upload.
#pragma once
#include <cstdint>
#include <string>

namespace drover::ports {

struct PortRequest {
    std::string alloc_id;
    std::string port;         // a label or a number
    bool check_only = false;  // only validate the request, without connecting
};

struct UploadRequest {
    std::string alloc_id;
    std::string path;        // relative to the allocation directory
    uint64_t size = 0;       // exact size of the file content that is sent after this request
    uint32_t mode = 0644;    // permission bits
    bool directory = false;  // if true, creates a directory, and no content is sent
};

}  // namespace drover::ports
