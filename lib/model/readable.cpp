// SPDX-License-Identifier: Apache-2.0
#include "model/readable.h"

#include <algorithm>
#include <vector>

#include <google/protobuf/arena.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include "base/strings.h"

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

}  // namespace

Result<std::string> readable_bytes(const Message& message) {
    std::string bytes = message.SerializeAsString();
    // It is read only to be dropped, which an arena does at once.
    google::protobuf::ArenaOptions options;
    options.start_block_size = options.max_block_size =
        std::clamp<size_t>(8 * bytes.size(), 1 << 10, 64 << 10);
    google::protobuf::Arena arena(options);
    Message* const again = message.New(&arena);
    if (again->ParseFromString(bytes)) return bytes;
    again->CopyFrom(message);
    make_readable(*again);
    bytes = again->SerializeAsString();
    if (!again->ParseFromString(bytes))
        return make_error(Code::InvalidArgument, "the {} is nested too deeply to be read again",
                          message.GetDescriptor()->name());
    return bytes;
}

}  // namespace drover::model
