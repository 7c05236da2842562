// SPDX-License-Identifier: Apache-2.0
// The secret values in a task's record that are redacted from events and logs.
#pragma once
#include <string>
#include <vector>

#include "proto/client/secrets.pb.h"

namespace drover::agent {

// How many versions of each secret are redacted. Old versions count because a task may still use them.
constexpr int kSecretVersionsMax = 8;
// Limits the size of the secret versions kept for one task, because the records of all tasks share one tmpfs.
constexpr size_t kSecretVersionsBytesMax = 512u << 10;

// Records `values` as the newest version of the secret named `source`. Drops the oldest versions if
// kSecretVersionsMax or kSecretVersionsBytesMax is exceeded.
void add_secret_version(client::TaskSecrets& record, const std::string& source,
                        const std::vector<std::string>& values);

// Returns the recorded versions, the task's tokens and the values of its secret blocks.
std::vector<std::string> values_to_redact(const client::TaskSecrets& record);

}  // namespace drover::agent
