// SPDX-License-Identifier: Apache-2.0
// Stores a snapshot in etcd as a gzip stream of records, split into pieces that each fit one request. The
// stream's checksum detects a missing or damaged piece.
#pragma once
#include "proto/etcd/log.pb.h"
#include "server-lite/log/consensus.h"
#include "server-lite/log/etcd/client.h"
#include "server-lite/log/etcd/keys.h"

namespace drover::server::etcd {

// Writes the output of `writer` to etcd in pieces, and records their number in `snapshot`. Each write is
// conditional on `guard`; if that comparison fails, the result is `Cancelled`.
Status write_pieces(Client& client, const Keys& keys, const rpc::Compare& guard, etcdlog::Snapshot& snapshot,
                    const std::function<Status(const raft::RecordSink&)>& writer);

// Restores `machine` from the snapshot's pieces, read at the given revision.
Status read_pieces(Client& client, const Keys& keys, const etcdlog::Snapshot& snapshot, int64_t revision,
                   raft::StateMachine& machine);

}  // namespace drover::server::etcd
