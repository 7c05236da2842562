// SPDX-License-Identifier: Apache-2.0
// Regular expressions on RE2, with the semantics of Go's regexp package for repeated matches and for $1 in
// replacements. A separate target (drover_base_regex), so that only its users link RE2.
#pragma once
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace re2 {
class RE2;
}

namespace drover {

class Regex {
 public:
    struct Limits {
        size_t bytes_max;  // size limit of the result
        // CPU time limit. Each match may scan to the end of the input, so finding all can be quadratic.
        int64_t cpu_ns_max;
    };
    struct Span {
        size_t from, to;
    };

    // Compiles with a fresh RegexBudget.
    static Result<Regex> compile(std::string_view pattern);
    // Escapes all metacharacters.
    static std::string quote(std::string_view text);

    // Returns the worst-case cost of one search in a text of this size, in steps of about 10 ns. A search
    // cannot be interrupted, so the methods below return ResourceExhausted instead of starting one that could
    // exceed kSearchStepsMax.
    uint64_t search_steps(size_t text_bytes) const;
    static constexpr uint64_t kSearchStepsMax = 500'000'000;

    // Searches for a match anywhere in the text.
    Result<bool> matches(std::string_view text) const;
    // Returns the first `count` matches, or all if `count` is negative.
    Result<std::vector<Span>> find(std::string_view text, int64_t count, const Limits& limits) const;
    // In `replacement`, $1, $name and ${name} refer to capture groups, and $$ is a dollar sign.
    Result<std::string> replace(std::string_view text, std::string_view replacement,
                                const Limits& limits) const;
    // Like replace(), but does not expand $ references.
    Result<std::string> replace_literally(std::string_view text, std::string_view replacement,
                                          const Limits& limits) const;

 private:
    friend class RegexBudget;
    Status check_search(std::string_view text) const;
    template <class Each>
    Status each(std::string_view text, int64_t count, const Limits& limits, Each&& each) const;
    template <class Expand>
    Result<std::string> replaced(std::string_view text, const Limits& limits, Expand&& expand) const;

    std::shared_ptr<const re2::RE2> pattern_;
};

// Limits the time and memory for compiling all patterns of one request. The unit is one instruction of a
// compiled pattern: an ASCII character takes one, a Unicode class such as \pL about 1,200.
class RegexBudget {
 public:
    static constexpr uint64_t kInstructionsMax = 500'000;

    // Compiles a pattern and charges it to the budget. Returns InvalidArgument for a syntax error, and
    // ResourceExhausted if a limit is exceeded.
    Result<Regex> compile(std::string_view pattern);
    Status spend(uint64_t instructions);

 private:
    uint64_t spent_ = 0;
};

}  // namespace drover
