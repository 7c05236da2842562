// SPDX-License-Identifier: Apache-2.0
#include "base/distribution.h"

#include <gtest/gtest.h>

namespace drover {
namespace {

TEST(InstallHint, UsesAptOnDebianAndItsDerivatives) {
    for (const char* system : {"ID=debian\n", "ID=ubuntu\nID_LIKE=debian\n", "ID=linuxmint\nID_LIKE=ubuntu"})
        EXPECT_EQ(install_hint("runc iptables", system), "`apt install runc iptables`") << system;
}

TEST(InstallHint, UsesDnfAndItsPackageNamesOnRhelAndItsDerivatives) {
    for (const char* system : {"VERSION_ID=9\nID=\"rhel\"\n", "ID='rocky'\nID_LIKE=\"rhel centos fedora\"\n"})
        EXPECT_EQ(install_hint("runc iptables", system), "`dnf install runc iptables-nft`") << system;
    EXPECT_EQ(install_hint("docker.io", "ID=rhel"), "`dnf install docker-ce`, from Docker's repository");
}

TEST(InstallHint, NamesNoCommandOnAnUnknownSystem) {
    for (const char* system : {"", "ID=arch\n", "ID=\"\n"})
        EXPECT_EQ(install_hint("runc tini", system), "packaged by Debian as runc and tini") << system;
}

}  // namespace
}  // namespace drover
