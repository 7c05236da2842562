// SPDX-License-Identifier: Apache-2.0
#include "model/field_sizes.h"

#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

size_t string_limit(const google::protobuf::FieldDescriptor& field) {
    const auto& name = field.name();
    if (name == "embedded_tmpl") return SIZE_MAX;
    const bool is_name =
        name == "name" || name == "label" || name == "key" || name == "host_network" || name == "datacenters";
    return is_name ? kNameBytesMax : kTextBytesMax;
}

Status check_strings(const google::protobuf::Message& message, const std::string& path) {
    if (message.GetDescriptor() == MapValue::descriptor()) return {};
    const auto& reflection = *message.GetReflection();
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    reflection.ListFields(message, &fields);
    for (const auto* field : fields) {
        const bool is_string = field->cpp_type() == google::protobuf::FieldDescriptor::CPPTYPE_STRING;
        if (!is_string && !field->message_type()) continue;
        const bool repeated = field->is_repeated();
        for (int i = 0, count = repeated ? reflection.FieldSize(message, field) : 1; i < count; ++i) {
            auto place = fmt::format("{}.{}", path, field->json_name());
            if (repeated && !field->is_map()) place += fmt::format("[{}]", i);
            if (is_string) {
                std::string copy;
                const auto& text = repeated ? reflection.GetRepeatedStringReference(message, field, i, &copy)
                                            : reflection.GetStringReference(message, field, &copy);
                DROVER_CHECK(check_bytes(place, text.size(), string_limit(*field)));
            } else {
                DROVER_CHECK(check_strings(repeated ? reflection.GetRepeatedMessage(message, field, i)
                                                    : reflection.GetMessage(message, field),
                                           place));
            }
        }
    }
    return {};
}

}  // namespace

Status check_bytes(std::string_view what, size_t bytes, size_t limit) {
    if (bytes <= limit) return {};
    return make_error(Code::InvalidArgument, "{} has {} bytes, but at most {} are allowed", what, bytes,
                      limit);
}

Status check_field_sizes(const Job& job) {
    if (job.ByteSizeLong() <= kNameBytesMax) return {};
    size_t meta_bytes = 0;
    for (const auto& [key, value] : job.meta()) meta_bytes += key.size() + value.size();
    DROVER_CHECK(check_bytes("Job.Meta", meta_bytes, kTextBytesMax));
    return check_strings(job, "Job");
}

}  // namespace drover::model
