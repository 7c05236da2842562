// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/wire/text_wire.h"

#include <google/protobuf/message.h>

#include "base/strings.h"

namespace drover::sdk::wire {

void repair_text(google::protobuf::Message& message) {
    using Field = google::protobuf::FieldDescriptor;
    const auto& reflection = *message.GetReflection();
    std::vector<const Field*> fields;
    reflection.ListFields(message, &fields);
    for (const Field* field : fields) {
        const bool is_text = field->type() == Field::TYPE_STRING;
        if (!is_text && field->type() != Field::TYPE_MESSAGE) continue;
        if (!field->is_repeated()) {
            if (is_text)
                reflection.SetString(&message, field, valid_utf8(reflection.GetString(message, field)));
            else
                repair_text(*reflection.MutableMessage(&message, field));
            continue;
        }
        for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
            if (is_text)
                reflection.SetRepeatedString(&message, field, i,
                                             valid_utf8(reflection.GetRepeatedString(message, field, i)));
            else
                repair_text(*reflection.MutableRepeatedMessage(&message, field, i));
        }
    }
}

}  // namespace drover::sdk::wire
