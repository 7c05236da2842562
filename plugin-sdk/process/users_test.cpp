// SPDX-License-Identifier: Apache-2.0
#include "drover/users.h"

#include <gtest/gtest.h>

namespace drover::sdk {
namespace {

TEST(Users, AreFoundInEveryFormThatAnAgentSends) {
    EXPECT_EQ(find_account("0")->name, "root");
    EXPECT_EQ(find_account("4242:root")->gid, 0U);
    EXPECT_EQ(*find_account("4242:4243"), (UserAccount{4242, 4243}));
    EXPECT_EQ(find_user("nomad-80001")->uid, 80001U);
    for (const char* user : {"", "no-such-user", "nomad-0", "4294967295", "1:4294967295", "1:no-such-group"})
        EXPECT_FALSE(find_account(user)) << user;
}

TEST(Users, OnlyAnOperatorGivesAnIsolatedTaskSystemIds) {
    for (const auto level : {Isolation::Privileged, Isolation::Baseline, Isolation::Restricted})
        for (const uint32_t id : {0, 100, 1000, 1'234'567})
            for (const bool mapped : {false, true})
                for (auto account : {UserAccount{id, 2000}, UserAccount{2000, id}}) {
                    account.mapped = mapped;
                    account.groups = {{4, "adm"}, {account.gid, ""}, {3000, "lab"}};
                    TaskConfig task;
                    task.isolation = level;
                    task.account = account;
                    const auto user = task_user(task);
                    ASSERT_EQ(user.has_value(),
                              level == Isolation::Privileged || id >= 1000 || (mapped && id > 0));
                    if (!user || level == Isolation::Privileged) continue;
                    EXPECT_EQ(user->groups, (std::vector<gid_t>{account.gid, 3000}));
                }
}

TEST(Users, AccountFilesKeepTheirOwnEntries) {
    const UserAccount alice{2001, 100, "alice", "/home/alice", {{100, "staff"}, {3000, "lab"}}};
    EXPECT_EQ(with_passwd_entry("root:x:0:0::/:", alice),
              "root:x:0:0::/:\nalice:x:2001:100::/home/alice:/bin/sh\n");
    EXPECT_EQ(with_passwd_entry("app:x:2001:1::/app:\n", alice), "app:x:2001:1::/app:\n");
    EXPECT_EQ(with_group_entries("users:x:100:\n", alice), "users:x:100:\nlab:x:3000:alice\n");
    EXPECT_EQ(with_passwd_entry("", {7, 8, "a\nroot::0", "/x:y"}), "user7:x:7:8::/:/bin/sh\n");
}

}  // namespace
}  // namespace drover::sdk
