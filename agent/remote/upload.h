// SPDX-License-Identifier: Apache-2.0
// A file that `alloc cp` puts into an allocation. It looks like a program that reads the file from stdin and
// exits with 0 when it is in place. The agent is root and tasks write in the same directories, so no link is
// followed and no mount entered, and nothing that exists is opened: a new file takes the name when it is
// complete.
#pragma once
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <boost/asio/thread_pool.hpp>

#include "ports/alloc_access.h"
#include "ports/exec_session.h"

namespace drover::agent {

constexpr uint64_t kUploadBytesMax = 1u << 30;

// Only beneath alloc/data, alloc/tmp, and local and tmp of one of `tasks`. Directories that are missing below
// these are made; they and the file belong to the owner of the directory above, or to the task's user if
// that is root. Blocks; the rest happens on `pool`.
Result<std::unique_ptr<ports::ExecSession>> receive_upload(const std::string& alloc_dir,
                                                           const std::vector<std::string>& tasks,
                                                           const ports::UploadRequest& request,
                                                           boost::asio::thread_pool& pool);

}  // namespace drover::agent
