// SPDX-License-Identifier: Apache-2.0
// Messages -> JSON text. The hot path of every list endpoint: keys are ready-made, text is appended, nothing
// is built in between.
#include <charconv>
#include <vector>

#include "base/clock.h"
#include "base/strings.h"
#include "model/json/field_access.h"
#include "model/json/json.h"
#include "model/json/reader.h"
#include "model/json/text.h"
#include "model/written_empty.h"
#include "proto/model/options.pb.h"
#include "proto/model/value.pb.h"

namespace drover::model::json {

namespace {

using google::protobuf::Message;

class Writer {
 public:
    Writer(std::string& out, const EncodeOptions& options, int depth)
        : out_(out),
          api_(options.view != View::Server),
          go_(options.view == View::Output),
          indent_(options.indent),
          depth_(depth) {}

    void message(const Message& message, const Plan& plan);
    void value(const Value& value);
    void values(const ListValue& list);
    void values(const MapValue& map);

 private:
    void field(const Message& message, const FieldPlan& plan, bool& first);
    void map_field(const Message& message, const FieldPlan& plan);
    void map_value(const MapValueRef& value, const FieldPlan& plan);
    void repeated_field(const Message& message, const FieldPlan& plan);
    void scalar(const Message& message, const FieldPlan& plan);
    void integer(const FieldPlan& plan, int64_t value);
    template <class Number>
    void number(Number value);
    void real(double value) { append_real(out_, value); }
    void string(std::string_view text, Shape shape);

    void open(char bracket) {
        out_ += bracket;
        depth_++;
    }
    void close(char bracket) {
        depth_--;
        newline();
        out_ += bracket;
    }
    void newline() {
        if (indent_ == 0) return;
        out_ += '\n';
        out_.append(static_cast<size_t>(indent_ * depth_), ' ');
    }
    void separator(bool& first) {
        if (!first) out_ += ',';
        first = false;
        newline();
    }
    void key(const FieldPlan& plan, bool& first) {
        const auto text = std::string_view(plan.key).substr(1);
        if (indent_ == 0) {
            out_ += first ? text : std::string_view(plan.key);
            first = false;
            return;
        }
        separator(first);
        out_ += text;
        out_ += ' ';
    }
    void map_key(std::string_view name, bool& first) {
        separator(first);
        quoted(name);
        out_ += indent_ != 0 ? ": " : ":";
    }
    void quoted(std::string_view text) { go_ ? append_quoted_as_go(out_, text) : append_quoted(out_, text); }
    bool omits(const FieldPlan& plan) const { return api_ ? plan.omit_api : plan.omit_server; }

    std::string& out_;
    const bool api_;  // which fields there are, and what unset ones look like
    const bool go_;   // the order of keys and the escapes
    const int indent_;
    int depth_;
};

template <class Number>
void Writer::number(Number value) {
    char digits[24];
    auto end = std::to_chars(digits, digits + sizeof digits, value).ptr;
    out_.append(digits, static_cast<size_t>(end - digits));
}

void Writer::string(std::string_view text, Shape shape) {
    if (shape == Shape::Bytes) {
        out_ += '"';
        out_ += base64_encode(text);
        out_ += '"';
        return;
    }
    quoted(text);
}

void Writer::integer(const FieldPlan& plan, int64_t value) {
    switch (plan.kind) {
        case TIME:
            if (value == 0)
                out_ += "null";
            else
                append_quoted(out_, format_rfc3339(value));
            return;
        case DURATION_TEXT:
            append_quoted(out_, format_duration(value));
            return;
        default:
            number(value);
    }
}

void Writer::scalar(const Message& message, const FieldPlan& plan) {
    switch (plan.shape) {
        case Shape::Bool:
            out_ += read_scalar<bool>(message, plan) ? "true" : "false";
            return;
        case Shape::Int32:
            number(read_scalar<int32_t>(message, plan));
            return;
        case Shape::Int64:
            integer(plan, read_scalar<int64_t>(message, plan));
            return;
        case Shape::UInt32:
            number(read_scalar<uint32_t>(message, plan));
            return;
        case Shape::UInt64:
            number(read_scalar<uint64_t>(message, plan));
            return;
        case Shape::Double:
            real(read_scalar<double>(message, plan));
            return;
        case Shape::String:
        case Shape::Bytes:
            string(read_string(message, plan), plan.shape);
            return;
        case Shape::Message:
            return;
    }
}

// A scalar is empty when it is zero, whether or not it was set.
bool is_zero(const Message& message, const FieldPlan& plan) {
    switch (plan.shape) {
        case Shape::Bool:
            return !read_scalar<bool>(message, plan);
        case Shape::Int32:
            return read_scalar<int32_t>(message, plan) == 0;
        case Shape::UInt32:
            return read_scalar<uint32_t>(message, plan) == 0;
        case Shape::Int64:
            return read_scalar<int64_t>(message, plan) == 0;
        case Shape::UInt64:
            return read_scalar<uint64_t>(message, plan) == 0;
        case Shape::Double:
            return read_scalar<double>(message, plan) == 0;
        default:
            return read_string(message, plan).empty();
    }
}

void Writer::repeated_field(const Message& message, const FieldPlan& plan) {
    open('[');
    const auto each = [&](const auto& list, auto&& write) {
        bool first = true;
        for (const auto& item : list) {
            separator(first);
            write(item);
        }
    };
    const auto as_number = [this](auto value) { number(value); };
    switch (plan.shape) {
        case Shape::Bool:
            each(read_list<bool>(message, plan), [this](bool value) { out_ += value ? "true" : "false"; });
            break;
        case Shape::Int32:
            each(read_list<int32_t>(message, plan), as_number);
            break;
        case Shape::Int64:
            each(read_list<int64_t>(message, plan), [&](int64_t value) { integer(plan, value); });
            break;
        case Shape::UInt32:
            each(read_list<uint32_t>(message, plan), as_number);
            break;
        case Shape::UInt64:
            each(read_list<uint64_t>(message, plan), as_number);
            break;
        case Shape::Double:
            each(read_list<double>(message, plan), [this](double value) { real(value); });
            break;
        case Shape::String:
        case Shape::Bytes:
            each(read_items<std::string>(message, plan),
                 [&](const std::string& text) { string(text, plan.shape); });
            break;
        case Shape::Message:
            each(read_items<Message>(message, plan),
                 [&](const Message& item) { this->message(item, *plan.sub); });
            break;
    }
    close(']');
}

void Writer::map_value(const MapValueRef& value, const FieldPlan& plan) {
    switch (plan.shape) {
        case Shape::Bool:
            out_ += value.GetBoolValue() ? "true" : "false";
            return;
        case Shape::Int32:
            return number(value.GetInt32Value());
        case Shape::Int64:
            return integer(plan, value.GetInt64Value());
        case Shape::UInt32:
            return number(value.GetUInt32Value());
        case Shape::UInt64:
            return number(value.GetUInt64Value());
        case Shape::Double:
            return real(value.GetDoubleValue());
        case Shape::String:
        case Shape::Bytes:
            return string(value.GetStringValue(), plan.shape);
        case Shape::Message:
            return message(value.GetMessageValue(), *plan.sub);
    }
}

void Writer::map_field(const Message& message, const FieldPlan& plan) {
    open('{');
    bool first = true;
    auto it = MapAccess::begin(message, plan.field);
    if (MapAccess::size(message, plan.field) == 1) {
        map_key(it.GetKey().GetStringValue(), first);
        map_value(it.GetValueRef(), plan);
        return close('}');
    }
    // Sorted, so that the same message always gives the same text.
    std::vector<std::pair<std::string, MapValueRef>> entries;
    for (const auto end = MapAccess::end(message, plan.field); it != end; ++it)
        entries.emplace_back(it.GetKey().GetStringValue(), it.GetValueRef());
    std::sort(entries.begin(), entries.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
    for (const auto& [name, value] : entries) {
        map_key(name, first);
        map_value(value, plan);
    }
    close('}');
}

void Writer::field(const Message& message, const FieldPlan& plan, bool& first) {
    if (plan.repeated || plan.map) {
        const int size = plan.map ? MapAccess::size(message, plan.field) : list_size(message, plan);
        if (size == 0) {
            if (omits(plan)) return;
            key(plan, first);
            const bool empty = plan.empty_list || (api_ && written_empty(message, plan.field));
            out_ += !empty ? "null" : plan.map ? "{}" : "[]";
            return;
        }
        key(plan, first);
        plan.map ? map_field(message, plan) : repeated_field(message, plan);
        return;
    }
    if (plan.shape == Shape::Message) {
        const auto* set = read_message(message, plan);
        if (!set && omits(plan)) return;
        key(plan, first);
        if (set)
            this->message(*set, *plan.sub);
        else if (plan.empty_list)
            this->message(plan.reflection->GetMessage(message, plan.field), *plan.sub);
        else
            out_ += "null";
        return;
    }
    bool unset = plan.optional && !plan.reflection->HasField(message, plan.field);
    if (omits(plan) && (unset || (!plan.nullable && is_zero(message, plan)))) return;
    key(plan, first);
    bool null = unset && (api_ || plan.nullable);
    if (plan.shape == Shape::Bytes && is_zero(message, plan)) null = true;
    if (null)
        out_ += "null";
    else
        scalar(message, plan);
}

void Writer::message(const Message& message, const Plan& plan) {
    if (plan.inlined == Plan::Inline::Value) return value(static_cast<const Value&>(message));
    if (plan.inlined == Plan::Inline::OnlyField) {
        const auto& only = plan.fields.front();
        const int size = only.map ? MapAccess::size(message, only.field) : list_size(message, only);
        if (size == 0)
            out_ += only.map ? "{}" : "[]";
        else
            only.map ? map_field(message, only) : repeated_field(message, only);
        return;
    }
    if (plan.null_when_empty && message.ByteSizeLong() == 0) {
        out_ += "null";
        return;
    }
    open('{');
    bool first = true;
    for (size_t i = 0; i < plan.fields.size(); i++) {
        const auto& each = go_ ? *plan.declared[i] : plan.fields[i];
        if (api_ ? each.in_api : each.in_server) field(each.home(message), each, first);
    }
    if (first)
        depth_--, out_ += '}';
    else
        close('}');
}

void Writer::value(const Value& value) {
    switch (value.kind_case()) {
        case Value::kBoolValue:
            out_ += value.bool_value() ? "true" : "false";
            return;
        case Value::kIntValue:
            number(value.int_value());
            return;
        case Value::kDoubleValue:
            real(value.double_value());
            return;
        case Value::kNumberText:
            out_ += value.number_text();
            return;
        case Value::kStringValue:
            quoted(value.string_value());
            return;
        case Value::kListValue:
            return values(value.list_value());
        case Value::kMapValue:
            return values(value.map_value());
        default:
            out_ += "null";
    }
}

void Writer::values(const ListValue& list) {
    if (list.values().empty()) {
        out_ += "[]";
        return;
    }
    open('[');
    bool first = true;
    for (const auto& item : list.values()) {
        separator(first);
        value(item);
    }
    close(']');
}

void Writer::values(const MapValue& map) {
    if (map.fields().empty()) {
        out_ += "{}";
        return;
    }
    std::vector<std::pair<std::string_view, const Value*>> sorted;
    for (const auto& [name, item] : map.fields()) sorted.emplace_back(name, &item);
    std::sort(sorted.begin(), sorted.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
    open('{');
    bool first = true;
    for (const auto& [name, item] : sorted) {
        map_key(name, first);
        value(*item);
    }
    close('}');
}

}  // namespace

void encode_to(std::string& out, const Message& message, const EncodeOptions& options, int depth) {
    Writer(out, options, depth).message(message, plan_of(message.GetDescriptor()));
}

std::string encode(const Message& message, const EncodeOptions& options) {
    std::string out;
    encode_to(out, message, options);
    return out;
}

std::string encode_value(const Value& value, int indent) {
    std::string out;
    Writer(out, {.indent = indent}, 0).value(value);
    return out;
}

std::string encode_value(const MapValue& value, int indent) {
    std::string out;
    Writer(out, {.indent = indent}, 0).values(value);
    return out;
}

namespace detail {

void list_begin(std::string& out, const EncodeOptions&, bool) {
    out += '[';
}

void list_item(std::string& out, const Message& message, const EncodeOptions& options, bool first) {
    if (!first) out += ',';
    if (options.indent != 0) {
        out += '\n';
        out.append(static_cast<size_t>(options.indent), ' ');
    }
    encode_to(out, message, options, 1);
}

void list_end(std::string& out, const EncodeOptions& options, bool empty) {
    if (options.indent != 0 && !empty) out += '\n';
    out += ']';
}

}  // namespace detail

}  // namespace drover::model::json
