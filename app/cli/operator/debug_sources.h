// SPDX-License-Identifier: Apache-2.0
// What `operator debug` collects besides single API responses: streams, and the status of Consul and Vault.
// Each function opens its own connection, so that they can run concurrently. Results are not yet redacted.
#pragma once
#include "api/client/client.h"
#include "cli/framework/command.h"

namespace drover::cli {

// The data of a stream, and the error that ended it early, if any.
struct Recording {
    std::string text;
    Status status;
};

// Both record until the stream ends or the monotonic clock reaches `end`.
Recording record_log(api::ClientOptions options, const std::string& path, const api::QueryParams& query,
                     int64_t end);
Recording record_events(api::ClientOptions options, const std::vector<std::string>& topics, uint64_t index,
                        int64_t end);

// Returns responses by file name. Contacts only a Consul or Vault that a flag or environment variable names.
std::vector<std::pair<std::string, Result<std::string>>> query_consul_and_vault(const Invocation& in);

}  // namespace drover::cli
