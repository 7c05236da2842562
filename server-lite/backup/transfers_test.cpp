// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/transfers.h"

#include <gtest/gtest.h>

#include "base/clock.h"
#include "base/files.h"

namespace drover::server {
namespace {

Status offer_bytes(Transfers& files, const std::string& id, const std::string& bytes, int64_t now = 0) {
    DROVER_TRY(auto file, files.stage([&](int fd) { return write_all(fd, bytes); }));
    return files.offer(id, std::move(file), bytes.size(), now);
}

TEST(Transfers, TheLastPieceEndsADownload) {
    Transfers files("");
    ASSERT_TRUE(offer_bytes(files, "a", std::string(Transfers::kChunkBytes, 'x') + "end"));
    EXPECT_EQ(files.read("a", 0, 0).value().size(), Transfers::kChunkBytes);
    EXPECT_EQ(files.read("a", Transfers::kChunkBytes, 0).value(), "end");
    EXPECT_FALSE(files.read("a", 0, 0));
}

TEST(Transfers, AnIdleTransferExpires) {
    Transfers files("");
    ASSERT_TRUE(files.write("a", 0, "x", 0));
    ASSERT_TRUE(files.write("a", 1, "y", kMinute));
    EXPECT_EQ(files.expire("a", 5 * kMinute), 6 * kMinute);
    EXPECT_EQ(files.expire("a", 6 * kMinute), std::nullopt);
    EXPECT_FALSE(files.take("a", 2));
}

TEST(Transfers, OnlyStalledTransfersGiveWay) {
    Transfers files("");
    for (int i = 0; i < 8; ++i) ASSERT_TRUE(files.write(std::to_string(i), 0, "x", 0));
    EXPECT_FALSE(offer_bytes(files, "new", "x", kSecond));
    ASSERT_TRUE(files.write("0", 1, "y", kMinute));
    EXPECT_TRUE(offer_bytes(files, "new", "x", kMinute));
    EXPECT_TRUE(files.take("0", 2));
}

}  // namespace
}  // namespace drover::server
