// SPDX-License-Identifier: Apache-2.0
// Parses and verifies artifact checksums.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::agent {

struct Checksum {
    std::string kind;  // "md5", "sha1", "sha256", "sha512"
    std::string hex;   // in lower case

    std::string text() const { return kind + ":" + hex; }
};

// Accepts "sha256:2cf2…", or bare hex digits, whose length selects the algorithm.
Result<Checksum> parse_checksum(std::string_view text);

// Looks up `name` in a checksum file with lines "<hex> name", "<hex> *name" or "SHA256 (name) = <hex>". A
// file with only one <hex> matches any name.
Result<Checksum> find_checksum(std::string_view sums, const std::string& name);

// Verifies the checksum of the whole file, regardless of the descriptor's offset. Returns FailedPrecondition
// on a mismatch.
Status check_file(int fd, const Checksum& expected);

}  // namespace drover::agent
