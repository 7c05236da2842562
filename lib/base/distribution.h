// SPDX-License-Identifier: Apache-2.0
// Identifies the host's Linux distribution, and words installation hints for it.
#pragma once
#include <string>
#include <string_view>

namespace drover {

// Returns a value from the text of an os-release file, without quotes, or "" if the key is missing.
std::string os_release_value(std::string_view text, std::string_view key);

// Returns the text of this host's os-release file, or "" if it has none.
std::string host_os_release();

// Returns a hint such as "`dnf install runc`" for Debian's package names, which are separated by spaces. For
// an unknown distribution, it names the packages without a command.
std::string install_hint(std::string_view packages, std::string_view os_release = host_os_release());

}  // namespace drover
