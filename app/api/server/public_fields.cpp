// SPDX-License-Identifier: Apache-2.0
#include "api/server/public_fields.h"

#include <google/protobuf/message.h>

#include <map>
#include <vector>

#include "proto/model/options.pb.h"

namespace drover::api {
namespace {

class PublicFieldFilter {
 public:
    void apply(google::protobuf::Message& message) {
        const auto& reflection = *message.GetReflection();
        const auto& [hidden, nested] = fields_of(*message.GetDescriptor());
        if (!reflection.GetUnknownFields(message).empty()) reflection.MutableUnknownFields(&message)->Clear();
        for (const auto* field : hidden) reflection.ClearField(&message, field);
        for (const auto* field : nested) {
            if (field->is_repeated()) {
                for (int i = 0; i < reflection.FieldSize(message, field); ++i)
                    apply(*reflection.MutableRepeatedMessage(&message, field, i));
            } else if (reflection.HasField(message, field)) {
                apply(*reflection.MutableMessage(&message, field));
            }
        }
    }

 private:
    struct Fields {
        std::vector<const google::protobuf::FieldDescriptor*> hidden, nested;
    };

    const Fields& fields_of(const google::protobuf::Descriptor& type) {
        const auto [entry, is_new] = types_.try_emplace(&type);
        for (int i = 0; is_new && i < type.field_count(); ++i) {
            const auto* field = type.field(i);
            const auto* value = field->is_map() ? field->message_type()->map_value() : field;
            if (field->options().GetExtension(model::as_json).only() != model::VIEW_BOTH)
                entry->second.hidden.push_back(field);
            else if (value->message_type() != nullptr)
                entry->second.nested.push_back(field);
        }
        return entry->second;
    }

    std::map<const google::protobuf::Descriptor*, Fields> types_;
};

}  // namespace

void keep_public_fields(google::protobuf::Message& message) {
    PublicFieldFilter().apply(message);
}

}  // namespace drover::api
