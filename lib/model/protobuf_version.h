// SPDX-License-Identifier: Apache-2.0
// Enables fast paths that use protobuf's internals, only for the version that they were checked against.
// Other versions use the public API, which a build can also force by defining this macro as 0.
#pragma once
#include <google/protobuf/stubs/common.h>

#ifndef DROVER_PROTOBUF_INTERNALS
#define DROVER_PROTOBUF_INTERNALS (GOOGLE_PROTOBUF_VERSION / 1000 == 3021)
#endif
