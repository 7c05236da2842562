// SPDX-License-Identifier: Apache-2.0
// Precompiled header of the generated code: what each generated file includes.
#pragma once
#include <algorithm>

#include <google/protobuf/generated_message_reflection.h>
#include <google/protobuf/map_entry.h>
#include <google/protobuf/map_field_inl.h>
#include <google/protobuf/reflection_ops.h>
#include <google/protobuf/wire_format.h>
#include <boost/preprocessor/cat.hpp>
