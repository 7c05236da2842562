// SPDX-License-Identifier: Apache-2.0
// What may be asked of an allocation over an ExecSession beside a program: a connection to a port, and a
// file.
#pragma once
#include <cstdint>
#include <string>

namespace drover::ports {

struct PortRequest {
    std::string alloc_id;
    std::string port;         // a label or a number
    bool check_only = false;  // whether it could be asked for; nothing is connected
};

struct UploadRequest {
    std::string alloc_id;
    std::string path;        // in the allocation's directory
    uint64_t size = 0;       // exactly so many bytes will come
    uint32_t mode = 0644;    // permission bits
    bool directory = false;  // one is made, and nothing comes
};

}  // namespace drover::ports
