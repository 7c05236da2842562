// SPDX-License-Identifier: Apache-2.0
#include "agent/store/pending_writes.h"

#include <unistd.h>

#include "base/files.h"
#include "base/hex.h"
#include "crypto/digest.h"

namespace drover::agent {
namespace {

constexpr const char* kDirectory = "/run/drover-state";

}  // namespace

PendingWritesFile::PendingWritesFile(const std::string& database_path)
    : path_(join_path(kDirectory, hex(crypto::sha256(database_path)))) {}

Status PendingWritesFile::save(const client::PendingWrites& writes) const {
    DROVER_CHECK(make_dirs(kDirectory));
    return write_file_durable(path_, writes.SerializeAsString());
}

Result<client::PendingWrites> PendingWritesFile::load() const {
    client::PendingWrites writes;
    if (!path_exists(path_)) return writes;
    DROVER_TRY(const auto bytes, read_file(path_));
    if (!writes.ParseFromString(bytes))
        return make_error(Code::InvalidArgument, "{} is damaged; delete it and start again", path_);
    return writes;
}

void PendingWritesFile::remove() const {
    ::unlink(path_.c_str());
}

}  // namespace drover::agent
