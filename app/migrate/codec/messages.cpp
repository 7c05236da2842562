// SPDX-License-Identifier: Apache-2.0
// See messages.h.
#include "migrate/codec/messages.h"

#include <cmath>
#include <utility>

#include "base/strings.h"
#include "migrate/codec/job.h"
#include "model/json/plan.h"
#include "model/limits.h"
#include "proto/model/job.pb.h"

namespace drover::migrate {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using model::json::FieldPlan;
using model::json::Plan;
using model::json::Shape;

constexpr size_t kLostFieldsMax = 1000, kFieldNameBytesMax = 100;

// Fields that drover does not need, and that therefore do not count as lost.
constexpr std::string_view kRedundantFields[] = {
    "Allocation.SignedIdentities",       // tasks keep theirs, and servers sign new ones on request
    "Evaluation.LeaderACL",              // valid for one term of a Nomad leader
    "OIDCClientAssertion.ClientSecret",  // a copy of OIDCClientSecret
    // Nodes fingerprint these again.
    "CSIControllerInfo.SupportsCondition", "CSIControllerInfo.SupportsGet",
    "CSIControllerInfo.SupportsListVolumesAttachedNodes", "CSINodeInfo.SupportsCondition",
    "NodeTopology.BusAssociativity",
    "PortMapping.IgnoreCollision",  // a copy of the job's setting
};

Error wrong_type(std::string_view expected, const Record& found) {
    return make_error(Code::DataLoss, "expected {}, found {}", expected, found.type_name());
}

template <class Int>
Result<Int> integer_of(const Record& value) {
    if (!value.is_number_integer()) return wrong_type("an integer", value);
    if (value.is_number_unsigned() ? std::in_range<Int>(value.get<uint64_t>())
                                   : std::in_range<Int>(value.get<int64_t>()))
        return value.get<Int>();
    return Error(Code::DataLoss, "the integer is out of range");
}

// Converts a free-form value, such as one in a task's `config`.
Status fill_value(const Record& from, model::Value& to, int depth) {
    if (from.is_structured() && depth >= model::kValueDepthMax)
        return make_error(Code::DataLoss, "nested more than {} levels deep", model::kValueDepthMax);
    if (from.is_object()) {
        auto& fields = *to.mutable_map_value()->mutable_fields();
        for (const auto& [key, item] : from.items())
            DROVER_CHECK(fill_value(item, fields[valid_utf8(key)], depth + 1));
    } else if (from.is_array()) {
        auto& list = *to.mutable_list_value();
        for (const auto& item : from) DROVER_CHECK(fill_value(item, *list.add_values(), depth + 1));
    } else if (from.is_string()) {
        to.set_string_value(valid_utf8(from.get<std::string>()));
    } else if (from.is_boolean()) {
        to.set_bool_value(from.get<bool>());
    } else if (from.is_null()) {
        to.set_null_value(true);
    } else if (const auto integer = integer_of<int64_t>(from)) {
        to.set_int_value(*integer);
    } else if (const auto real = from.get<double>(); std::trunc(real) == real && std::abs(real) < 0x1p63) {
        to.set_int_value(static_cast<int64_t>(real));  // Nomad stores a job file's integers as floats
    } else {
        to.set_double_value(real);
    }
    return {};
}

// Sets `field`, or appends to it if it is repeated.
Status fill_element(const Record& from, Message& to, const FieldDescriptor* field, const FieldPlan& plan,
                    LostFields* lost) {
    using Api = google::protobuf::Reflection;
    const Api& api = *to.GetReflection();
    const bool repeated = field->is_repeated();
    const auto store = [&](auto value, auto set, auto add) -> Status {
        if (!value) return std::move(value).error();
        (api.*(repeated ? add : set))(&to, field, *value);
        return {};
    };
    switch (plan.shape) {
        case Shape::Bool:
            if (!from.is_boolean()) return wrong_type("a boolean", from);
            return store(Result<bool>(from.get<bool>()), &Api::SetBool, &Api::AddBool);
        case Shape::Int32:
            return store(integer_of<int32_t>(from), &Api::SetInt32, &Api::AddInt32);
        case Shape::Int64:
            return store(plan.kind == model::TIME ? decode_time(from) : integer_of<int64_t>(from),
                         &Api::SetInt64, &Api::AddInt64);
        case Shape::UInt32:
            return store(integer_of<uint32_t>(from), &Api::SetUInt32, &Api::AddUInt32);
        case Shape::UInt64:
            return store(integer_of<uint64_t>(from), &Api::SetUInt64, &Api::AddUInt64);
        case Shape::Double:
            if (!from.is_number()) return wrong_type("a number", from);
            return store(Result<double>(from.get<double>()), &Api::SetDouble, &Api::AddDouble);
        case Shape::String:
        case Shape::Bytes: {
            if (!from.is_string()) return wrong_type("a string", from);
            auto text = from.get<std::string>();
            if (plan.shape == Shape::String) text = valid_utf8(std::move(text));  // as Nomad's API does
            repeated ? api.AddString(&to, field, std::move(text))
                     : api.SetString(&to, field, std::move(text));
            return {};
        }
        case Shape::Message:
            break;
    }
    return fill_message(from, repeated ? *api.AddMessage(&to, field) : *api.MutableMessage(&to, field), lost);
}

Status fill_field(const Record& from, Message& to, const FieldPlan& plan, LostFields* lost) {
    if (from.is_null()) return {};
    if (plan.map) {
        if (!from.is_object()) return wrong_type("a map", from);
        const auto& type = *plan.field->message_type();
        for (const auto& [key, item] : from.items()) {
            auto& entry = *plan.reflection->AddMessage(&to, plan.field);
            entry.GetReflection()->SetString(&entry, type.map_key(), valid_utf8(key));
            DROVER_CHECK(fill_element(item, entry, type.map_value(), plan, lost));
        }
    } else if (!plan.repeated) {
        return fill_element(from, to, plan.field, plan, lost);
    } else if (from.is_string() && plan.shape == Shape::UInt32) {  // Go encodes []uint8 as bytes
        if (from.get_ref<const std::string&>().size() > kRecordValuesMax) return wrong_type("a list", from);
        for (const char byte : from.get_ref<const std::string&>())
            plan.reflection->AddUInt32(&to, plan.field, static_cast<unsigned char>(byte));
    } else {
        if (!from.is_array()) return wrong_type("a list", from);
        for (const auto& item : from)
            if (!item.is_null()) DROVER_CHECK(fill_element(item, to, plan.field, plan, lost));
    }
    return {};
}

}  // namespace

void note_lost_field(std::string_view type, std::string_view field, LostFields& lost) {
    auto name = valid_utf8(fmt::format("{}.{}", type, field.substr(0, kFieldNameBytesMax)));
    if (lost.size() < kLostFieldsMax && std::ranges::count(kRedundantFields, std::string_view(name)) == 0)
        lost.insert(std::move(name));
}

Status fill_message(const Record& record, Message& message, LostFields* lost) {
    const Plan& plan = model::json::plan_of(message.GetDescriptor());
    if (plan.inlined == Plan::Inline::Value)
        return fill_value(record, static_cast<model::Value&>(message), 0);
    if (plan.inlined == Plan::Inline::OnlyField) return fill_field(record, message, plan.fields[0], lost);
    if (record.is_null()) return {};
    if (!record.is_object()) return wrong_type("a map", record);
    for (const auto& [key, value] : record.items()) {
        if (const FieldPlan* field = plan.find(key))
            DROVER_CHECK(fill_field(value, field->home(message), *field, lost).context(field->name));
        else if (lost && !is_zero(value))
            note_lost_field(plan.type->name(), key, *lost);
    }
    if (plan.type == model::Job::descriptor()) return normalize_job(static_cast<model::Job&>(message));
    return {};
}

}  // namespace drover::migrate
