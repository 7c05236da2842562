// SPDX-License-Identifier: Apache-2.0
// Finds secret values in text, even if they are escaped or URL-encoded. It decodes the text instead of
// encoding the secrets, because each program escapes a different set of characters.
#pragma once
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace drover::agent {

// An immutable set of secrets. Thread-safe.
class SecretMatcher {
 public:
    explicit SecretMatcher(std::vector<std::string> values) : values_(std::move(values)) {}

    const std::vector<std::string>& values() const { return values_; }
    // Returns the length of the longest secret that matches at the start of `text`, or 0 if none does. The
    // caller must first convert `text` to lower case and replace each '+' with a space, so that secrets also
    // match in lowercased host names and URL-encoded text.
    size_t match(std::string_view text) const;

 private:
    const std::vector<std::string> values_;
    // patterns_ is built on first use, because a starting task's matcher is often replaced before it is
    // needed.
    mutable std::once_flag indexed_;
    mutable std::vector<std::string> patterns_;  // sorted
};
using SecretMatchers = std::vector<std::shared_ptr<const SecretMatcher>>;

// Replaces each match of at least `match_min` bytes, and each JWT, with "[redacted]". Valid UTF-8 stays
// valid.
std::string redact_matches(std::string_view text, const SecretMatchers& matchers, size_t match_min = 1);

}  // namespace drover::agent
