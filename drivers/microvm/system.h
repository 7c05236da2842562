// SPDX-License-Identifier: Apache-2.0
// Files, programs and clocks. The SDK has no such helpers for trusted paths, and this driver uses nothing
// else.
#pragma once
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "drover/directory.h"
#include "drover/types.h"

namespace drover::microvm {

inline constexpr int64_t kSecondNs = 1'000'000'000;
inline constexpr int64_t kMiB = 1 << 20;

int64_t monotonic_ns();
// Returns the timeout for poll(2), of at most a minute.
int milliseconds_until(int64_t deadline_ns);

bool file_exists(const std::string& path);
Result<std::string> resolve_path(const std::string& path);
Result<std::string> load_file(const std::string& path, uint64_t bytes_max = 16 * kMiB);
// Replaces the file atomically.
Status save_file(const std::string& path, std::string_view bytes, mode_t mode = 0600);
Status write_fully(int fd, std::string_view bytes);
// Creates missing parents too, for this user only.
Status create_dir(const std::string& path);
Status delete_tree(const std::string& path);

std::vector<std::string> split_text(std::string_view text, char separator);
// Returns a short file name that is the same for the same text, in every version.
std::string short_hash(std::string_view text);

// Searches PATH, and then the system's directories. `package` is named in the error.
Result<std::string> find_tool(const std::string& name, std::string_view package);
// Runs a program to its end. If it fails, the error has its output.
Status run_tool(const std::string& program, std::vector<std::string> args, int64_t timeout_ns,
                const std::string& network_namespace = "");

// Binds or connects a Unix socket, also if the path is too long for sockaddr_un.
Status listen_at(int socket, const std::string& dir, const std::string& name);
Result<UniqueFd> connect_to(const std::string& dir, const std::string& name);

}  // namespace drover::microvm
