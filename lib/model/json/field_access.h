// SPDX-License-Identifier: Apache-2.0
// Access to the fields of any message, with two implementations of one interface:
//   locate_field()                               completes a FieldPlan for the readers below
//   read_scalar(), read_string(), read_message() read a singular field outside any oneof
//   read_list(), read_items(), list_size()       read repeated numbers, or strings and messages
//   MapAccess, MapWriter, MapValueRef            iterate over and fill a map with string keys
#pragma once
#include "model/protobuf_version.h"

#if DROVER_PROTOBUF_INTERNALS
#include "model/json/field_access_direct.h"
#else
#include "model/json/field_access_reflection.h"
#endif
