// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/key_bundle.h"

#include <gtest/gtest.h>

#include "base/uuid.h"

namespace drover::server {
namespace {

class KeyBundleTest : public ::testing::Test {
 protected:
    std::string add_key(const std::string& use) {
        auto key = std::make_shared<model::RootKeyMeta>();
        key->set_key_id(keys_->make(new_uuid()).value());
        key->set_state(use);
        state_.root_keys.put(key);
        return key->key_id();
    }
    void add_variable(const std::string& key_id) {
        auto variable = std::make_shared<cmd::StoredVariable>();
        variable->mutable_meta()->set_path("under/" + key_id);
        variable->set_key_id(key_id);
        variable->set_items(keys_->encrypt(key_id, "secret", Variables::key(*variable)).value());
        state_.variables.put(variable);
    }
    bool check_reports(const std::string& text) const {
        const auto checked = check_root_keys(state_, *other_);
        return !checked && checked.error().message().find(text) != std::string::npos;
    }

    State state_;
    const std::unique_ptr<Keyring> keys_ = Keyring::open("").value(), other_ = Keyring::open("").value();
    const DataKey data_key_{Key::random().value(), "wrapped"};
};

TEST_F(KeyBundleTest, CarriesTheKeysOfTheStateAndNoOthers) {
    add_variable(add_key("active"));
    add_variable(add_key("inactive"));
    const auto unrelated = keys_->make(new_uuid()).value();
    const auto bundle = encrypt_key_bundle(state_, *keys_, data_key_).value();
    EXPECT_FALSE(decrypt_key_bundle(bundle, Key::random().value(), *other_));
    ASSERT_TRUE(decrypt_key_bundle(bundle, data_key_.key, *other_));
    EXPECT_TRUE(check_root_keys(state_, *other_));
    EXPECT_FALSE(other_->has(unrelated));
}

TEST_F(KeyBundleTest, NamesEveryMissingKeyThatIsInUse) {
    const auto used = add_key("inactive"), removed = keys_->make(new_uuid()).value();
    add_variable(used);
    add_variable(removed);
    for (const auto& id : {used, add_key("active"), add_key("prepublished")}) EXPECT_TRUE(check_reports(id));
    for (const auto& id : {removed, add_key("inactive")}) EXPECT_FALSE(check_reports(id));
    EXPECT_FALSE(encrypt_key_bundle(state_, *other_, data_key_));
}

TEST_F(KeyBundleTest, AWrongKeyWithTheRightIdIsRejected) {
    const auto id = add_key("active");
    add_variable(id);
    ASSERT_TRUE(other_->make(id));
    EXPECT_TRUE(check_reports("does not decrypt variable under/" + id));
}

}  // namespace
}  // namespace drover::server
