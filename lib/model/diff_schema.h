// SPDX-License-Identifier: Apache-2.0
// The rules for job diffs that cannot be derived from the schema by reflection.
#pragma once
#include <string>
#include <vector>

#include <google/protobuf/descriptor.h>

namespace drover::model {

// Returns true for a field that users do not write, or that the diff shows elsewhere.
bool diff_ignores(const google::protobuf::FieldDescriptor* field);
// Returns the field that identifies a list item across versions. If it is null, the list is compared as a
// set, so a changed item appears as one deletion and one addition.
const char* diff_item_key(const google::protobuf::Descriptor* type);
// Returns a block's display name, which defaults to the field's JSON name.
std::string diff_block_name(const google::protobuf::FieldDescriptor* field,
                            const google::protobuf::Descriptor* type);
// Returns a message's fields in display order.
std::vector<const google::protobuf::FieldDescriptor*> diff_field_order(
    const google::protobuf::Descriptor* type);

}  // namespace drover::model
