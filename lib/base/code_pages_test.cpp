// SPDX-License-Identifier: Apache-2.0
#include "base/code_pages.h"

#include <gtest/gtest.h>

#include <array>
#include <numeric>

#include "base/files.h"

namespace drover {
namespace {

constexpr size_t kConstantKib = 4096;
constexpr std::array<char, kConstantKib* 1024> kConstant = {1};
int g_variable = 1;

int sum_of_constant() {
    const volatile char* bytes = kConstant.data();
    return std::accumulate(bytes, bytes + kConstant.size(), 0);
}

size_t resident_file_kib() {
    const std::string rollup = read_file("/proc/self/smaps_rollup").value();
    const auto field = [&](const std::string& name) {
        return std::stoul(rollup.substr(rollup.find(name) + name.size()));
    };
    return field("Rss:") - field("Anonymous:");
}

TEST(CodePages, ReleasesConstantsAndKeepsAllValues) {
    g_variable = 2;
    ASSERT_EQ(sum_of_constant(), 1);
    const size_t before = resident_file_kib();
    release_code_pages();
    EXPECT_LT(resident_file_kib(), before - kConstantKib / 4);  // a fault maps neighbouring pages too
    EXPECT_EQ(sum_of_constant(), 1);
    EXPECT_EQ(g_variable, 2);
}

}  // namespace
}  // namespace drover
