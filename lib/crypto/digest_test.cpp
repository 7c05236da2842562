// SPDX-License-Identifier: Apache-2.0
#include "crypto/digest.h"

#include <gtest/gtest.h>

#include "base/hex.h"

namespace drover::crypto {
namespace {

TEST(Digest, MatchesKnownValues) {
    EXPECT_EQ(hex(sha256("abc")), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    EXPECT_EQ(hex(*digest("md5", {})), "d41d8cd98f00b204e9800998ecf8427e");
    EXPECT_EQ(hex(hmac_sha256({}, {})), "b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad");
}

TEST(Digest, IncrementalEqualsOneShot) {
    auto hasher = Hasher::sha256();
    for (const char* part : {"a", "", "bc"}) hasher.update(part);
    EXPECT_EQ(hasher.finish(), sha256("abc"));
}

TEST(Digest, RejectsUnknownAlgorithm) {
    EXPECT_FALSE(digest("crc7", "abc").has_value());
}

}  // namespace
}  // namespace drover::crypto
