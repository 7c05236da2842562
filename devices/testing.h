// SPDX-License-Identifier: Apache-2.0
// A temporary root directory for testing plugins that read /sys and /dev.
#pragma once
#include <gtest/gtest.h>
#include <unistd.h>

#include "base/files.h"

namespace drover::devices {

class FakeRoot : public testing::Test {
 protected:
    ~FakeRoot() override { EXPECT_TRUE(remove_tree(root_)); }

    void put(const std::string& path, const std::string& text) {
        ASSERT_TRUE(make_dirs(root_ + path.substr(0, path.rfind('/'))));
        ASSERT_TRUE(write_file(root_ + path, text));
    }
    void link(const std::string& path, const std::string& target) {
        ASSERT_TRUE(make_dirs(root_ + path.substr(0, path.rfind('/'))));
        ASSERT_EQ(::symlink(target.c_str(), (root_ + path).c_str()), 0);
    }

    const std::string root_ = [] {
        char name[] = "/tmp/drover-devices-XXXXXX";
        return std::string(::mkdtemp(name));
    }();
};

}  // namespace drover::devices
