// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/checksum.h"

#include <gtest/gtest.h>
#include <sys/mman.h>

#include "base/fd.h"
#include "base/files.h"

namespace drover::agent {
namespace {

constexpr const char* kAbc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

std::string sum_in(const std::string& text) {
    const auto sum = parse_checksum(text);
    return sum ? sum->text() : "refused";
}

std::string find_sum(const std::string& sums, const std::string& name) {
    const auto sum = find_checksum(sums, name);
    return sum ? sum->text() : sum.error().message();
}

TEST(ArtifactChecksum, AlgorithmComesFromPrefixOrLength) {
    EXPECT_EQ(sum_in(fmt::format("SHA256:{}", kAbc)), fmt::format("sha256:{}", kAbc));
    EXPECT_EQ(sum_in(kAbc), fmt::format("sha256:{}", kAbc));
    EXPECT_EQ(sum_in("900150983cd24fb0d6963f7d28e17f72"), "md5:900150983cd24fb0d6963f7d28e17f72");
    for (const char* bad : {"", "sha256:abc", "crc32:12345678", "md5:900150983cd24fb0d6963f7d28e17fzz"})
        EXPECT_EQ(sum_in(bad), "refused") << bad;
}

TEST(ArtifactChecksum, IsFoundInAFileOfSums) {
    const std::string sum = fmt::format("sha256:{}", kAbc);
    EXPECT_EQ(find_sum(fmt::format("{}\n", kAbc), "any"), sum);
    const std::string other(64, '0');
    EXPECT_EQ(find_sum(fmt::format("{}  b.zip\n{}  ./dist/a.zip\r\n", other, kAbc), "a.zip"), sum);
    EXPECT_EQ(find_sum(fmt::format("{} *b.zip\n{} *a.zip", other, kAbc), "a.zip"), sum);
    EXPECT_EQ(find_sum(fmt::format("SHA256 (b.zip) = {}\nSHA256 (a.zip) = {}\n", other, kAbc), "a.zip"), sum);
    EXPECT_EQ(find_sum(fmt::format("{}  b.zip\n", other), "a.zip"),
              "the checksum file has no entry for \"a.zip\"");
}

TEST(ArtifactChecksum, VerifiesAFile) {
    const UniqueFd file(::memfd_create("sum", MFD_CLOEXEC));
    ASSERT_TRUE(write_all(file.get(), "abc"));
    EXPECT_TRUE(check_file(file.get(), {"sha256", kAbc}));
    EXPECT_TRUE(check_file(file.get(), {"md5", "900150983cd24fb0d6963f7d28e17f72"}));
    const std::string other(64, '0');
    EXPECT_EQ(check_file(file.get(), {"sha256", other}).error().message(),
              fmt::format("checksum mismatch: expected sha256:{}, found sha256:{}", other, kAbc));
}

}  // namespace
}  // namespace drover::agent
