// SPDX-License-Identifier: Apache-2.0
#include "server-lite/keyring/keyring.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <thread>

#include "base/log.h"
#include "proto/cluster/root_keys.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using testing::TempDir;

std::unique_ptr<Keyring> ring(const std::string& dir) {
    auto opened = Keyring::open(dir);
    EXPECT_TRUE(opened) << opened.error().message();
    return std::move(*opened);
}

TEST(Keyring, DecryptionNeedsTheSameKeyAndAssociatedData) {
    const auto keys = ring("");
    const auto id = *keys->make(new_uuid()), other = *keys->make(new_uuid());
    const auto ciphertext = *keys->encrypt(id, "pass=s3cret", "web");
    EXPECT_EQ(ciphertext.find("s3cret"), std::string::npos);
    EXPECT_NE(ciphertext, *keys->encrypt(id, "pass=s3cret", "web")) << "equal secrets must not look alike";
    EXPECT_EQ(*keys->decrypt(id, ciphertext, "web"), "pass=s3cret");
    EXPECT_EQ(keys->decrypt(id, ciphertext, "db").error().code(), Code::DataLoss);
    EXPECT_EQ(keys->decrypt(other, ciphertext, "web").error().code(), Code::DataLoss);
    for (size_t i = 0; i < ciphertext.size(); ++i) {
        auto damaged = ciphertext;
        damaged[i] = static_cast<char>(damaged[i] ^ 1);
        EXPECT_FALSE(keys->decrypt(id, damaged, "web")) << i;
        EXPECT_FALSE(keys->decrypt(id, ciphertext.substr(0, i), "web")) << i;
    }
    EXPECT_EQ(*keys->decrypt(id, *keys->encrypt(id, "", ""), ""), "");
}

TEST(Keyring, ConcurrentImportsOfAKeyLeaveOneFile) {
    const auto theirs = ring("");
    for (int round = 0; round < 50; ++round) {
        TempDir dir;
        const auto ours = ring(dir.path + "/keys");
        cluster::RootKeyBytes key;
        ASSERT_TRUE(theirs->export_key(*theirs->make(new_uuid()), key));
        const auto receive = [&] {
            EXPECT_TRUE(ours->import_key(key));
            ours->settle(key.key_id(), Keyring::Resolution::Keep);
        };
        std::thread pushed(receive);
        receive();
        pushed.join();
        ASSERT_EQ(*list_dir(dir.path + "/keys"), std::vector{key.key_id() + ".json"});
    }
}

TEST(Keyring, AnImportNeverReplacesAKey) {
    TempDir dir;
    const auto theirs = ring(dir.path + "/a"), ours = ring(dir.path + "/b");
    const auto id = *theirs->make(new_uuid());
    cluster::RootKeyBytes key;
    ASSERT_TRUE(theirs->export_key(id, key));
    ASSERT_TRUE(ours->import_key(key));
    EXPECT_TRUE(ours->import_key(key));
    EXPECT_EQ(*ring(dir.path + "/b")->decrypt(id, *theirs->encrypt(id, "x", ""), ""), "x")
        << "it is on the disk";
    auto other = key;
    (*other.mutable_key())[0] ^= 1;
    EXPECT_EQ(ours->import_key(other).error().code(), Code::AlreadyExists);
    other.set_key_id("../../etc/x");
    EXPECT_EQ(ours->import_key(other).error().code(), Code::InvalidArgument);
    other.set_key_id(new_uuid());
    other.set_key("short");
    EXPECT_EQ(ours->import_key(other).error().code(), Code::InvalidArgument);
}

// Simulates crashes before and after the log entry that adds or removes a key.
TEST(Keyring, AfterACrashTheLogDecidesAboutAKey) {
    TempDir dir;
    const auto store = dir.path + "/keystore";
    std::string made, lost, kept, removed, ciphertext;
    {
        const auto keys = ring(store);
        made = *keys->make(new_uuid());
        lost = *keys->make(new_uuid());
        kept = *keys->make(new_uuid());
        removed = *keys->make(new_uuid());
        for (const auto& id : {kept, removed}) {
            keys->settle(id, Keyring::Resolution::Keep);
            ASSERT_TRUE(keys->retire(id));
        }
        ciphertext = *keys->encrypt(kept, "x", "");
    }
    {
        const auto keys = ring(store);
        keys->settle_all([&](const std::string& id) { return id == made || id == kept; });
        EXPECT_EQ(*keys->decrypt(kept, ciphertext, ""), "x");
    }
    const auto keys = ring(store);
    // Once a key is no longer pending, settle_all() keeps it even if the state does not list it.
    keys->settle_all([](const std::string&) { return false; });
    EXPECT_TRUE(keys->has(made) && keys->has(kept));
    EXPECT_FALSE(keys->has(lost) || keys->has(removed));
    EXPECT_EQ(list_dir(store)->size(), 2u);
}

TEST(Keyring, OnlyTheServersUserReadsItsFiles) {
    TempDir dir;
    const auto store = dir.path + "/keystore";
    EXPECT_TRUE(ring(store)->make(new_uuid()));
    struct stat info {};
    ASSERT_EQ(::stat(store.c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 0777, 0700u);
    const auto names = list_dir(store);
    ASSERT_EQ(names->size(), 1u);
    for (const auto& name : *names) {
        ASSERT_EQ(::stat((store + "/" + name).c_str(), &info), 0);
        EXPECT_EQ(info.st_mode & 0777, 0600u);
    }
}

TEST(Keyring, ADamagedFileCostsOnlyItsOwnKey) {
    log::configure({.level = log::Level::Off});
    TempDir dir;
    std::string good, bad;
    {
        const auto keys = ring(dir.path);
        good = *keys->make(new_uuid());
        bad = *keys->make(new_uuid());
        keys->settle_all([](const std::string&) { return true; });
    }
    for (const std::string text : {"", "{", "{}", "[]", R"({"Format":2})", R"({"Format":1,"Key":"AAAA"})"}) {
        ASSERT_TRUE(write_file(fmt::format("{}/{}.json", dir.path, bad), text));
        const auto keys = ring(dir.path);
        EXPECT_TRUE(keys->has(good));
        const auto refused = keys->encrypt(bad, "x", "");
        ASSERT_FALSE(refused) << text;
        EXPECT_NE(refused.error().message().find(bad + ".json is missing or damaged"), std::string::npos);
    }
}

}  // namespace
}  // namespace drover::server
