// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/data_key.h"

#include <gtest/gtest.h>

#include "base/files.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

class DataKeyTest : public ::testing::Test {
 protected:
    KeyProtection passphrase(std::string_view text) const {
        EXPECT_TRUE(write_file(path_, text));
        return {.passphrase_file = path_};
    }
    template <class T>
    static void expect_error(const Result<T>& result, const char* text) {
        ASSERT_FALSE(result) << text;
        EXPECT_PRED_FORMAT2(::testing::IsSubstring, text, result.error().message());
    }

    const testing::TempDir dir_;
    const std::string path_ = dir_.path + "/passphrase";
};

TEST_F(DataKeyTest, UnwrapsOnlyWithItsPassphraseHoweverAnEditorSavedIt) {
    const auto made = new_data_key(passphrase("three plain words\n")).value();
    EXPECT_EQ(
        unwrap_data_key(made.wrapped, passphrase("\xEF\xBB\xBFthree plain words \r\n\r\n")).value().bytes(),
        made.key.bytes());
    expect_error(unwrap_data_key(made.wrapped, passphrase("three other words")), "wrong passphrase");
}

TEST_F(DataKeyTest, NamesTheMethodThatASnapshotNeeds) {
    expect_error(unwrap_data_key("scrypt:v1::", {}), "-passphrase-file");
    expect_error(unwrap_data_key("transit:a/b:vault:v1:x", passphrase("x")), "(-vault-transit-key a/b)");
    expect_error(unwrap_data_key("scrypt:v2::", passphrase("x")), "does not support");
}

TEST_F(DataKeyTest, RejectsUnusableProtection) {
    expect_error(new_data_key(passphrase("\n")), "no text");
    expect_error(new_data_key(passphrase("short")), "at least 12");
    expect_error(new_data_key(passphrase("three plain\nwords")), "several lines");
    expect_error(new_data_key(passphrase("\xFF\xFEthree plain words")), "another encoding");
    expect_error(new_data_key({.transit_key = "drover"}), "MOUNT/NAME");
}

}  // namespace
}  // namespace drover::server
