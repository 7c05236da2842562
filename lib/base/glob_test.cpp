// SPDX-License-Identifier: Apache-2.0
#include "base/glob.h"

#include <gtest/gtest.h>

#include <tuple>

namespace drover {
namespace {

TEST(Glob, StarMatchesAnySequence) {
    for (const auto& [pattern, name, fits] :
         std::initializer_list<std::tuple<const char*, const char*, bool>>{{"*", "", true},
                                                                           {"a*b", "ab", true},
                                                                           {"a*b", "a/x/b", true},
                                                                           {"a*b", "abc", false},
                                                                           {"*b*", "abc", true},
                                                                           {"a*b*c", "abbbc", true},
                                                                           {"a", "ab", false},
                                                                           {"**", "x", true}})
        EXPECT_EQ(glob_matches(pattern, name), fits) << pattern << " " << name;
}

}  // namespace
}  // namespace drover
