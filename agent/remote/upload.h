// SPDX-License-Identifier: Apache-2.0
// Receives a file for `alloc cp`, as an exec session that reads it from stdin and exits with 0 on success.
//
// The agent runs as root in directories that tasks can modify. It therefore follows no symlink, enters no
// mount and opens no existing file: it writes a temporary file and renames it.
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

// Accepts only paths below alloc/data, alloc/tmp, or local/ and tmp/ of one of `tasks`, and creates missing
// directories. New entries get their parent directory's owner or, if root owns the parent, the task's user.
// Blocks while opening the file, then writes on `pool`.
Result<std::unique_ptr<ports::ExecSession>> receive_upload(const std::string& alloc_dir,
                                                           const std::vector<std::string>& tasks,
                                                           const ports::UploadRequest& request,
                                                           boost::asio::thread_pool& pool);

}  // namespace drover::agent
