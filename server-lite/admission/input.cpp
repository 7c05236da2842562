// SPDX-License-Identifier: Apache-2.0
#include "server-lite/admission/input.h"

#include "base/strings.h"
#include "model/image_tasks.h"
#include "server-lite/admission/limits.h"

namespace drover::server::admission {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using hcl::Value;

Value number_or_null(const std::optional<hcl::Number>& number) {
    return number ? Value(*number) : Value();
}

class MessageConverter {
 public:
    bool too_large() const { return values_ > kJobValuesMax; }

    Value convert(const Message& message) {
        const auto& type = *message.GetDescriptor();
        if (&type == model::Value::descriptor()) return free_form(static_cast<const model::Value&>(message));
        if (is_inline(type)) return field_value(message, type.field(0));
        Value::Mapping fields;
        for (int i = 0; i < type.field_count(); ++i)
            fields.emplace(type.field(i)->json_name(), field_value(message, type.field(i)));
        return Value::object(std::move(fields));
    }

 private:
    // Recognizes the messages that only wrap a list or a map.
    static bool is_inline(const google::protobuf::Descriptor& type) {
        return type.options().GetExtension(model::json_inline);
    }

    Value free_form(const model::Value& value) {
        if (value.has_number_text()) return number_or_null(hcl::Number::parse(value.number_text()));
        const auto* kind = model::Value::descriptor()->FindFieldByNumber(value.kind_case());
        return kind && !value.has_null_value() ? field_value(value, kind) : Value();
    }

    Value field_value(const Message& message, const FieldDescriptor* field) {
        ++values_;
        if (!field->is_repeated()) return element(message, field, -1);
        const auto& reflection = *message.GetReflection();
        const int size = reflection.FieldSize(message, field);
        values_ += static_cast<size_t>(size);
        Value::Sequence items;
        Value::Mapping entries;
        for (int i = 0; i < size && !too_large(); ++i) {
            if (field->is_map()) {
                const auto& entry = reflection.GetRepeatedMessage(message, field, i);
                const auto key = element(entry, field->message_type()->map_key(), -1);
                entries.emplace(key.kind() == hcl::Kind::String ? key.as_string() : key.text(),
                                element(entry, field->message_type()->map_value(), -1));
            } else {
                items.push_back(element(message, field, i));
            }
        }
        return field->is_map() ? Value::object(std::move(entries)) : Value::tuple(std::move(items));
    }

    // Converts element `i` of a repeated field, or a singular field if `i` is negative.
    Value element(const Message& m, const FieldDescriptor* f, int i) {
        const auto& r = *m.GetReflection();
        switch (f->cpp_type()) {
            case FieldDescriptor::CPPTYPE_BOOL:
                return Value::boolean(i < 0 ? r.GetBool(m, f) : r.GetRepeatedBool(m, f, i));
            case FieldDescriptor::CPPTYPE_INT32:
                return Value::number(i < 0 ? r.GetInt32(m, f) : r.GetRepeatedInt32(m, f, i));
            case FieldDescriptor::CPPTYPE_INT64:
                return Value::number(i < 0 ? r.GetInt64(m, f) : r.GetRepeatedInt64(m, f, i));
            case FieldDescriptor::CPPTYPE_UINT32:
                return Value::number(i < 0 ? r.GetUInt32(m, f) : r.GetRepeatedUInt32(m, f, i));
            case FieldDescriptor::CPPTYPE_UINT64:
                return hcl::Number::from_uint64(i < 0 ? r.GetUInt64(m, f) : r.GetRepeatedUInt64(m, f, i));
            case FieldDescriptor::CPPTYPE_DOUBLE:
                return number_or_null(
                    hcl::Number::from_double(i < 0 ? r.GetDouble(m, f) : r.GetRepeatedDouble(m, f, i)));
            case FieldDescriptor::CPPTYPE_STRING: {
                auto text = i < 0 ? r.GetString(m, f) : r.GetRepeatedString(m, f, i);
                return f->type() == FieldDescriptor::TYPE_BYTES ? base64_encode(text) : std::move(text);
            }
            case FieldDescriptor::CPPTYPE_MESSAGE:
                if (i >= 0) return convert(r.GetRepeatedMessage(m, f, i));
                return r.HasField(m, f) || is_inline(*f->message_type()) ? convert(r.GetMessage(m, f))
                                                                         : Value();
            default:  // jobs have no floats or enums
                return Value::unknown();
        }
    }

    size_t values_ = 0;
};

}  // namespace

Result<Value> job_value(const model::Job& job) {
    // Rules must see the memory limit that a task really gets.
    model::Job effective = job;
    for (auto& group : *effective.mutable_task_groups())
        for (auto& task : *group.mutable_tasks())
            if (const int64_t limit = model::raised_memory_limit(task))
                task.mutable_resources()->set_memory_max_mb(limit);
    MessageConverter converter;
    auto value = converter.convert(effective);
    if (converter.too_large())
        return make_error(Code::ResourceExhausted,
                          "the job has more than {} fields: split it into several jobs", kJobValuesMax);
    return value;
}

Value submitter_value(const State& state, const Caller& caller) {
    const auto& token = caller.token ? *caller.token : model::ACLToken::default_instance();
    Value::Sequence policies(token.policies().begin(), token.policies().end()), roles;
    if (caller.workload) policies.assign(caller.workload->policies.begin(), caller.workload->policies.end());
    for (const auto& link : token.roles()) {
        const auto role = state.access_roles.get(link.id());
        if (!role) continue;
        roles.emplace_back(role->name());
        for (const auto& policy : role->policies()) policies.emplace_back(policy.name());
    }
    const std::string tokenless = caller.workload ? "workload" : "anonymous";
    return Value::object({{"Type", caller.token ? token.type() : tokenless},
                          {"Name", token.name()},
                          {"AccessorID", token.accessor_id()},
                          {"Policies", Value::set(hcl::Type::string(), std::move(policies))},
                          {"Roles", Value::set(hcl::Type::string(), std::move(roles))}});
}

}  // namespace drover::server::admission
