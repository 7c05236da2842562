// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/wire/lenient_parse.h"

#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include "base/strings.h"

namespace drover::sdk::wire {
namespace {

constexpr int kMessageDepthMax = 100;  // Protobuf's own limit

// Returns true if it changed `bytes`. Leaves what is malformed for the parser to refuse.
bool repair_serialized(const google::protobuf::Descriptor& type, std::string& bytes, int depth) {
    using Field = google::protobuf::FieldDescriptor;
    google::protobuf::UnknownFieldSet fields;
    if (depth > kMessageDepthMax || !fields.ParseFromString(bytes)) return false;
    bool changed = false;
    for (int i = 0; i < fields.field_count(); ++i) {
        auto& raw = *fields.mutable_field(i);
        const Field* field = type.FindFieldByNumber(raw.number());
        if (!field || raw.type() != google::protobuf::UnknownField::TYPE_LENGTH_DELIMITED) continue;
        std::string& value = *raw.mutable_length_delimited();
        if (field->type() == Field::TYPE_MESSAGE) {
            changed |= repair_serialized(*field->message_type(), value, depth + 1);
        } else if (field->type() == Field::TYPE_STRING) {
            std::string valid = valid_utf8(value);
            changed |= valid != value;
            value = std::move(valid);
        }
    }
    return changed && fields.SerializeToString(&bytes);
}

}  // namespace

// The repair comes first, because a parse that fails on invalid text writes a line to stderr.
Parsed parse_leniently(std::string bytes, google::protobuf::Message& message) {
    const bool repaired = repair_serialized(*message.GetDescriptor(), bytes, 0);
    if (!message.ParseFromString(bytes)) return Parsed::Malformed;
    return repaired ? Parsed::Repaired : Parsed::Intact;
}

}  // namespace drover::sdk::wire
