// SPDX-License-Identifier: Apache-2.0
#include "server-lite/ca/local_copy.h"

#include "base/files.h"
#include "base/log.h"
#include "server-lite/keyring/keyring.h"

namespace drover::server {
namespace {

constexpr std::string_view kLocalCaFile = "server/cluster-ca.bin";
constexpr uint64_t kLocalCaBytesMax = 1u << 20;

}  // namespace

Result<cmd::StoredCA> read_local_ca(const std::string& data_dir) {
    const auto path = join_path(data_dir, kLocalCaFile);
    DROVER_TRY(const auto bytes, read_file(path, kLocalCaBytesMax));
    cmd::StoredCA ca;
    if (!ca.ParseFromString(bytes) || ca.authorities().empty())
        return make_error(Code::DataLoss, "{} is damaged: copy it from another server", path);
    return ca;
}

void LocalCaCopy::refresh() {
    if (replica_.options.data_dir.empty()) return;
    {
        const std::unique_lock lock(mutex_, std::try_to_lock);
        if (!lock || replica_.store.snapshot()->cluster_ca.get("") == written_) return;
    }
    replica_.pool.post([this] { write(); });
}

void LocalCaCopy::write() {
    const std::lock_guard lock(mutex_);
    // Until a restarted server has caught up with a leader, its state can be older than the file.
    if (!replica_.health() || replica_.log().standing().outdated) return;
    const auto ca = replica_.store.snapshot()->cluster_ca.get("");
    if (!ca || ca == written_ || !keyring_.has(ca->root_key_id())) return;
    const auto stored =
        write_file_durable(join_path(replica_.options.data_dir, kLocalCaFile), ca->SerializeAsString());
    if (stored)
        written_ = ca;
    else if (!failing_)
        log::warn("server.ca", "cannot store a copy of the cluster CA",
                  {{"error", stored.error().message()}});
    failing_ = !stored;
}

}  // namespace drover::server
