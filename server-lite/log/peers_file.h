// SPDX-License-Identifier: Apache-2.0
// The way back when a majority of the servers is gone for good: an operator writes down who is left, as Nomad
// has it, in `peers.json` or `raft/peers.json` below the server's directory. Read once, before the log is
// opened.
#pragma once
#include <string>

#include "base/result.h"
#include "server-lite/log/raft/message.h"

namespace drover::server {

// Two forms: [{"id": "...", "address": "host:port", "non_voter": false}], or ["host:port"] of servers that
// are in `known`. InvalidArgument with the place, what was found and what is expected.
Result<raft::Members> read_peers(const std::string& text, const raft::Members& known);

// Gives the log in `dir` the members of such a file, if there is one, and renames it to `peers.json.used`.
// Killed in between, the next start does it again. What is in the log stays as it is.
Status use_peers_file(const std::string& dir);

}  // namespace drover::server
