// SPDX-License-Identifier: Apache-2.0
// The SDK's version. See docs/reference/sdk/stability.md.
#pragma once

#define DROVER_SDK_VERSION_MAJOR 0
#define DROVER_SDK_VERSION_MINOR 5
#define DROVER_SDK_VERSION_PATCH 0
#define DROVER_SDK_VERSION "0.5.0"

// Is true for the given version and all later ones.
#define DROVER_SDK_VERSION_AT_LEAST(major, minor, patch)                                                \
    (DROVER_SDK_VERSION_MAJOR * 1000000 + DROVER_SDK_VERSION_MINOR * 1000 + DROVER_SDK_VERSION_PATCH >= \
     1000000 * (major) + 1000 * (minor) + (patch))
