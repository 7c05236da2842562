// SPDX-License-Identifier: Apache-2.0
// Recovery from a permanent loss of quorum. An operator lists the surviving servers, in Nomad's format, in
// `peers.json` or `raft/peers.json` under the server directory. The file is read once, before the log opens.
#pragma once
#include <string>

#include "base/result.h"
#include "server-lite/log/raft/message.h"

namespace drover::server {

// Parses the contents of peers.json: [{"id": "...", "address": "host:port", "non_voter": false}]. The short
// form ["host:port"] is accepted for servers listed in `known`. Fails with InvalidArgument and names the bad
// entry.
Result<raft::Members> read_peers(const std::string& text, const raft::Members& known);

// If `dir` has a peers file, replaces the Raft membership with its contents and renames it to
// `peers.json.used`. After a crash between the two steps, the next start repeats both. Commands in the log
// are unchanged.
Status use_peers_file(const std::string& dir);

}  // namespace drover::server
