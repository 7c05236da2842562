// SPDX-License-Identifier: Apache-2.0
#include "model/field_path.h"

#include "base/strings.h"
#include "model/json/field_access.h"
#include "proto/model/value.pb.h"

namespace drover::model {
namespace {

using google::protobuf::Message;
using model::json::FieldPlan;
using model::json::MapAccess;
using model::json::Plan;
using model::json::Shape;

Error no_field(const Plan& plan, const std::vector<std::string>& names, size_t at) {
    std::vector<std::string> known;
    for (const auto& field : plan.fields) known.push_back(field.name);
    const auto near = closest(names[at], known);
    return make_error(Code::InvalidArgument, "there is no field \"{}\"{}",
                      join({names.begin(), names.begin() + static_cast<std::ptrdiff_t>(at) + 1}, "."),
                      near ? fmt::format(", did you mean \"{}\"?", *near) : "");
}

FieldPath::End end_of(Shape shape) {
    switch (shape) {
        case Shape::String:
        case Shape::Bytes:
            return FieldPath::End::Text;
        case Shape::Bool:
            return FieldPath::End::Bool;
        case Shape::Message:
            return FieldPath::End::Object;
        default:
            return FieldPath::End::Number;
    }
}

// Formats element `item` of a repeated field, or a singular field if `item` is negative.
std::string field_text(const Message& message, const FieldPlan& plan, int item) {
    const auto& r = *plan.reflection;
    const auto* field = plan.field;
    const bool one = item < 0;
    switch (plan.shape) {
        case Shape::Bool:
            return (one ? r.GetBool(message, field) : r.GetRepeatedBool(message, field, item)) ? "true"
                                                                                               : "false";
        case Shape::Int32:
            return fmt::format("{}",
                               one ? r.GetInt32(message, field) : r.GetRepeatedInt32(message, field, item));
        case Shape::Int64:
            return fmt::format("{}",
                               one ? r.GetInt64(message, field) : r.GetRepeatedInt64(message, field, item));
        case Shape::UInt32:
            return fmt::format("{}",
                               one ? r.GetUInt32(message, field) : r.GetRepeatedUInt32(message, field, item));
        case Shape::UInt64:
            return fmt::format("{}",
                               one ? r.GetUInt64(message, field) : r.GetRepeatedUInt64(message, field, item));
        case Shape::Double:
            return fmt::format("{}",
                               one ? r.GetDouble(message, field) : r.GetRepeatedDouble(message, field, item));
        default:
            return one ? r.GetString(message, field) : r.GetRepeatedString(message, field, item);
    }
}

std::string entry_text(const json::MapValueRef& value, Shape shape) {
    switch (shape) {
        case Shape::Bool:
            return value.GetBoolValue() ? "true" : "false";
        case Shape::Int32:
            return fmt::format("{}", value.GetInt32Value());
        case Shape::Int64:
            return fmt::format("{}", value.GetInt64Value());
        case Shape::UInt32:
            return fmt::format("{}", value.GetUInt32Value());
        case Shape::UInt64:
            return fmt::format("{}", value.GetUInt64Value());
        case Shape::Double:
            return fmt::format("{}", value.GetDoubleValue());
        default:
            return value.GetStringValue();
    }
}

void read_value(const model::Value& value, std::span<const std::string> names, FieldPath::Found& out) {
    using model::Value;
    if (value.kind_case() == Value::kListValue) {
        out.list = true;
        for (const auto& item : value.list_value().values()) read_value(item, names, out);
        return;
    }
    if (value.kind_case() == Value::kMapValue) {
        const auto& fields = value.map_value().fields();
        if (!names.empty()) {
            if (const auto found = fields.find(names[0]); found != fields.end())
                read_value(found->second, names.subspan(1), out);
            return;
        }
        out.list = true;
        for (const auto& [key, item] : fields) out.texts.push_back(key);
        return;
    }
    if (!names.empty()) return;
    switch (value.kind_case()) {
        case Value::kBoolValue:
            out.texts.emplace_back(value.bool_value() ? "true" : "false");
            break;
        case Value::kIntValue:
            out.texts.push_back(fmt::format("{}", value.int_value()));
            break;
        case Value::kDoubleValue:
            out.texts.push_back(fmt::format("{}", value.double_value()));
            break;
        case Value::kNumberText:
            out.texts.push_back(value.number_text());
            break;
        case Value::kStringValue:
            out.texts.push_back(value.string_value());
            break;
        default:
            break;
    }
}

}  // namespace

Result<FieldPath> FieldPath::find(const google::protobuf::Descriptor& type,
                                  const std::vector<std::string>& names) {
    FieldPath path;
    const Plan* plan = &model::json::plan_of(&type);
    for (size_t at = 0;;) {
        if (plan->inlined == Plan::Inline::Value) {
            path.rest_.assign(names.begin() + static_cast<std::ptrdiff_t>(at), names.end());
            path.end_ = End::Any;
            return path;
        }
        const FieldPlan* field = nullptr;
        if (plan->inlined == Plan::Inline::OnlyField) {
            field = &plan->fields.front();
        } else {
            if (at == names.size()) return path;  // the selector ends at an object
            field = plan->find(names[at]);
            // Treat SecretID as an unknown field, because repeated filters on it could reveal the secret one
            // character at a time.
            if (field == nullptr || field->name != names[at] || field->name == "SecretID")
                return no_field(*plan, names, at);
            ++at;
        }
        Step step{field, {}};
        if (field->map && at < names.size()) step.key = names[at++];
        const bool keys = field->map && !step.key;
        path.steps_.push_back(std::move(step));
        if (keys || field->shape != Shape::Message) {
            if (at < names.size())
                return make_error(
                    Code::InvalidArgument, "\"{}\" has no fields",
                    join({names.begin(), names.begin() + static_cast<std::ptrdiff_t>(at)}, "."));
            path.end_ = keys ? End::Keys : end_of(field->shape);
            return path;
        }
        plan = field->sub;
    }
}

FieldPath::Found FieldPath::read(const Message& message) const {
    Found out;
    read_from(message, 0, out);
    return out;
}

void FieldPath::read_from(const Message& message, size_t at, Found& out) const {
    const auto& [field, key] = steps_[at];
    if (field->map) {
        auto end = MapAccess::end(message, field->field);
        if (!key) out.list = true;
        for (auto it = MapAccess::begin(message, field->field); it != end; ++it) {
            const auto& name = it.GetKey().GetStringValue();
            if (!key) {
                out.texts.push_back(name);
            } else if (name == *key) {
                if (field->shape == Shape::Message) return enter(it.GetValueRef().GetMessageValue(), at, out);
                out.texts.push_back(entry_text(it.GetValueRef(), field->shape));
                return;
            }
        }
        return;
    }
    const auto& r = *field->reflection;
    if (field->repeated) {
        out.list = true;
        for (int i = 0; i < r.FieldSize(message, field->field); ++i) {
            if (field->shape == Shape::Message)
                enter(r.GetRepeatedMessage(message, field->field, i), at, out);
            else
                out.texts.push_back(field_text(message, *field, i));
        }
        return;
    }
    if (field->shape != Shape::Message) return out.texts.push_back(field_text(message, *field, -1));
    if (r.HasField(message, field->field)) enter(r.GetMessage(message, field->field), at, out);
}

void FieldPath::enter(const Message& message, size_t at, Found& out) const {
    if (end_ == End::Any && at + 1 == steps_.size())
        read_value(static_cast<const model::Value&>(message), rest_, out);
    else if (at + 1 == steps_.size())
        out.texts.emplace_back();
    else
        read_from(message, at + 1, out);
}

}  // namespace drover::model
