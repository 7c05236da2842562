// SPDX-License-Identifier: Apache-2.0
// Snapshots in etcd: a stream of records, packed and cut into pieces that fit into a request. A piece that is
// missing or damaged is found out by the stream's checksum.
#pragma once
#include "proto/etcd/log.pb.h"
#include "server-lite/log/consensus.h"
#include "server-lite/log/etcd/client.h"
#include "server-lite/log/etcd/keys.h"

namespace drover::server::etcd {

// Writes the pieces of `snapshot` as long as `guard` holds (Cancelled when it does not), and counts them
// there.
Status write_pieces(Client& client, const Keys& keys, const rpc::Compare& guard, etcdlog::Snapshot& snapshot,
                    const std::function<Status(const raft::RecordSink&)>& writer);

// The state that `snapshot` tells of, as it stood at this revision.
Status read_pieces(Client& client, const Keys& keys, const etcdlog::Snapshot& snapshot, int64_t revision,
                   raft::StateMachine& machine);

}  // namespace drover::server::etcd
