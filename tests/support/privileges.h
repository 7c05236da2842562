// SPDX-License-Identifier: Apache-2.0
// Skips tests that the machine does not allow.
#pragma once
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>

namespace drover::test_support {

// Returns why this test cannot use mounts, namespaces and cgroups, or null if it can. Being root is not
// enough in a container, so the launcher passes on what it has found.
inline const char* missing_privilege() {
    if (const char* reason = std::getenv("DROVER_TEST_UNISOLATED")) return reason;
    return ::geteuid() == 0 ? nullptr : "needs root";
}

}  // namespace drover::test_support

#define SKIP_UNLESS_PRIVILEGED() \
    if (const char* skip_reason = ::drover::test_support::missing_privilege()) GTEST_SKIP() << skip_reason
