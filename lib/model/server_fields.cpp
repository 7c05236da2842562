// SPDX-License-Identifier: Apache-2.0
#include "model/server_fields.h"

#include <vector>

#include "proto/model/options.pb.h"

namespace drover::model {

bool has_server_fields(const google::protobuf::Message& message) {
    const auto& reflection = *message.GetReflection();
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    reflection.ListFields(message, &fields);
    for (const auto* field : fields) {
        if (field->options().GetExtension(server_set)) return true;
        if (!field->message_type() || field->is_map()) continue;
        if (field->is_repeated()) {
            for (int i = 0; i < reflection.FieldSize(message, field); ++i)
                if (has_server_fields(reflection.GetRepeatedMessage(message, field, i))) return true;
        } else if (has_server_fields(reflection.GetMessage(message, field))) {
            return true;
        }
    }
    return false;
}

void clear_server_fields(google::protobuf::Message& message) {
    const auto& reflection = *message.GetReflection();
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    reflection.ListFields(message, &fields);
    for (const auto* field : fields) {
        if (field->options().GetExtension(server_set)) {
            reflection.ClearField(&message, field);
            continue;
        }
        if (!field->message_type() || field->is_map()) continue;
        if (field->is_repeated()) {
            for (int i = 0; i < reflection.FieldSize(message, field); ++i)
                clear_server_fields(*reflection.MutableRepeatedMessage(&message, field, i));
        } else {
            clear_server_fields(*reflection.MutableMessage(&message, field));
        }
    }
}

}  // namespace drover::model
