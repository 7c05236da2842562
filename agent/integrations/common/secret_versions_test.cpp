// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/secret_versions.h"

#include <gtest/gtest.h>

#include "base/strings.h"

namespace drover::agent {
namespace {

TEST(SecretVersions, AChangingSecretDisplacesOnlyItsOwnVersions) {
    client::TaskSecrets record;
    add_secret_version(record, "constant", {"c"});
    for (int i = 0; i < 20; ++i) add_secret_version(record, "changing", {std::to_string(i / 2)});
    EXPECT_EQ(join(values_to_redact(record), ""), "c23456789");
}

TEST(SecretVersions, SmallValuesOutlastLargeOnes) {
    client::TaskSecrets record;
    add_secret_version(record, "small", {"password"});
    for (int i = 0; i < 20; ++i) add_secret_version(record, std::to_string(i), {std::string(60'000, 'x')});
    EXPECT_LE(record.ByteSizeLong(), kSecretVersionsBytesMax);
    EXPECT_EQ(values_to_redact(record).at(0), "password");
}

}  // namespace
}  // namespace drover::agent
