// SPDX-License-Identifier: Apache-2.0
#include "model/readable.h"

#include <memory>
#include <vector>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include "base/strings.h"
#include "base/unicode.h"
#include "model/protobuf_version.h"
#include "model/wire_fields.h"

namespace drover::model {
namespace {

using google::protobuf::Message;

void make_readable(Message& message) {
    using Field = google::protobuf::FieldDescriptor;
    const auto& reflection = *message.GetReflection();
    std::vector<const Field*> fields;
    reflection.ListFields(message, &fields);
    for (const Field* field : fields) {
        const bool repeated = field->is_repeated();
        for (int i = 0, n = repeated ? reflection.FieldSize(message, field) : 1; i < n; ++i) {
            if (field->cpp_type() == Field::CPPTYPE_MESSAGE)
                make_readable(repeated ? *reflection.MutableRepeatedMessage(&message, field, i)
                                       : *reflection.MutableMessage(&message, field));
            else if (field->type() == Field::TYPE_STRING && repeated)
                reflection.SetRepeatedString(&message, field, i,
                                             valid_utf8(reflection.GetRepeatedString(message, field, i)));
            else if (field->type() == Field::TYPE_STRING)
                reflection.SetString(&message, field, valid_utf8(reflection.GetString(message, field)));
        }
    }
}

bool is_utf8_field(std::string_view text) {
#if DROVER_PROTOBUF_INTERNALS
    return google::protobuf::internal::IsStructurallyValidUTF8(text.data(), static_cast<int>(text.size()));
#else
    return is_valid_utf8(text);
#endif
}

bool is_plain(std::string_view bytes, const google::protobuf::Descriptor& type, int depth) {
    using Field = google::protobuf::FieldDescriptor;
    bool plain = depth > 0;
    const bool whole = each_wire_field(bytes, [&](const WireField& found) {
        const Field* field = plain && found.is_text ? type.FindFieldByNumber(found.number) : nullptr;
        if (field && field->type() == Field::TYPE_MESSAGE)
            plain = is_plain(found.text, *field->message_type(), depth - 1);
        else if (field && field->type() == Field::TYPE_STRING)
            plain = is_utf8_field(found.text);
    });
    return whole && plain;
}

}  // namespace

std::optional<std::string> exact_bytes(const Message& message) {
    constexpr int kDepthMax = 50;  // half of what the parser takes
    std::string bytes = message.SerializeAsString();
    if (!is_plain(bytes, *message.GetDescriptor(), kDepthMax)) return std::nullopt;
    return bytes;
}

Result<std::string> readable_bytes(const Message& message) {
    if (auto bytes = exact_bytes(message)) return std::move(*bytes);
    const std::unique_ptr<Message> again(message.New());
    again->CopyFrom(message);
    make_readable(*again);
    std::string bytes = again->SerializeAsString();
    if (!again->ParseFromString(bytes))
        return make_error(Code::InvalidArgument, "the {} is nested too deeply to be read again",
                          message.GetDescriptor()->name());
    return bytes;
}

}  // namespace drover::model
