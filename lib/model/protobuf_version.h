// SPDX-License-Identifier: Apache-2.0
// Enables fast paths that use protobuf's internals, but only with the protobuf version that they were
// verified against. Other versions use the public API. To force the public API, define the macro below as 0.
#pragma once
#include <google/protobuf/stubs/common.h>

#ifndef DROVER_PROTOBUF_INTERNALS
#define DROVER_PROTOBUF_INTERNALS (GOOGLE_PROTOBUF_VERSION / 1000 == 3021)
#endif
