// SPDX-License-Identifier: Apache-2.0
// Generates /etc/resolv.conf for a task that has its own file system.
#pragma once
#include <optional>
#include <string>

#include "drover/types.h"

namespace drover::sdk {

// Whose loopback interface the task uses: the machine's, or that of its own network namespace.
enum class Loopback { Machines, Own };

// Returns the file's content, or nothing if `dns` is absent and the machine's file works for the task.
// Servers, search domains and options that `dns` omits are the machine's. A loopback resolver that the task
// cannot reach is replaced by the upstream servers of systemd-resolved or NetworkManager. Tests set `root`, a
// prefix for /etc and /run. Thread-safe.
std::optional<std::string> resolv_conf(const std::optional<DnsConfig>& dns, Loopback loopback,
                                       const std::string& root = "");

}  // namespace drover::sdk
