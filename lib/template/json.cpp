// SPDX-License-Identifier: Apache-2.0
#include "template/json.h"

#include <cmath>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/unicode.h"
#include "template/budget.h"
#include "template/limits.h"
#include "template/literal.h"
#include "template/print.h"

namespace drover::templates {
namespace {

using Json = nlohmann::json;

// Builds values from SAX events, without an intermediate tree.
class JsonBuilder : public nlohmann::json_sax<Json> {
 public:
    JsonBuilder(Numbers numbers, size_t size) : numbers_(numbers), size_(size) {}

    Value take() { return std::move(root_); }

    bool null() override { return add(Value::nil()); }
    bool boolean(bool yes) override { return add(yes); }
    bool number_integer(number_integer_t number) override {
        if (numbers_ == Numbers::Digits) return add({std::to_string(number), kNumberText});
        return add(static_cast<double>(number));
    }
    bool number_unsigned(number_unsigned_t number) override {
        if (numbers_ == Numbers::Digits) return add({std::to_string(number), kNumberText});
        return add(static_cast<double>(number));
    }
    bool number_float(number_float_t number, const string_t& digits) override {
        if (numbers_ == Numbers::Digits) return add({digits, kNumberText});
        return add(number);
    }
    bool string(string_t& text) override { return add(std::move(text)); }
    bool binary(binary_t& /*bytes*/) override { return false; }

    bool start_object(size_t /*count*/) override {
        return open({.map = true, .key = {}, .list = {}, .entries = {}});
    }
    bool key(string_t& name) override {
        open_.back().key = std::move(name);
        return true;
    }
    bool end_object() override {
        auto level = std::move(open_.back());
        open_.pop_back();
        uncharged_ -= level.entries.size();
        return add(Value(std::move(level.entries)));
    }
    bool start_array(size_t /*count*/) override {
        return open({.map = false, .key = {}, .list = {}, .entries = {}});
    }
    bool end_array() override {
        auto level = std::move(open_.back());
        open_.pop_back();
        uncharged_ -= level.list.size();
        return add(Value(std::move(level.list)));
    }
    bool parse_error(size_t at, const std::string& token, const Json::exception& /*error*/) override {
        if (token.empty() || at > size_) throw Failure{"unexpected end of JSON input"};
        throw Failure{fmt::format("invalid JSON at byte {}: unexpected {}", at, go_quoted(token))};
    }

 private:
    struct Level {
        bool map;
        std::string key;
        List list;
        Map entries;
    };

    bool open(Level level) {
        if (open_.size() >= kValueDepthMax) throw Failure{"JSON: nested too deeply"};
        open_.push_back(std::move(level));
        return true;
    }

    bool add(Value value) {
        require_items(++uncharged_);
        if (open_.empty())
            root_ = std::move(value);
        else if (open_.back().map)
            open_.back().entries.insert_or_assign(Value(std::move(open_.back().key)), std::move(value));
        else
            open_.back().list.push_back(std::move(value));
        return true;
    }

    const Numbers numbers_;
    const size_t size_;
    size_t uncharged_ = 0;  // values in unfinished arrays and objects, not yet charged to the budget
    Value root_;
    std::vector<Level> open_;
};

class JsonWriter {
 public:
    explicit JsonWriter(const JsonStyle& style) : style_(style) {}

    std::string operator()(const Value& value) {
        add(value, 0);
        return std::move(out_);
    }

 private:
    void add(const Value& value, int depth) {
        if (depth > kValueDepthMax) throw Failure{"the value is nested too deeply for JSON"};
        check_output_size(out_.size(), "the value is too long for JSON");
        if (value.is_nil()) {
            out_ += "null";
            return;
        }
        switch (value.kind()) {
            case Kind::Any:
                break;
            case Kind::Bool:
            case Kind::Int:
            case Kind::Uint:
                out_ += plain_text(value.type().text ? value.as(kInt64) : value);
                break;
            case Kind::Float:
                real(value.real());
                break;
            case Kind::Text:
                if (value.is(kNumberText))
                    out_ += value.text().empty() ? "0" : value.text();
                else
                    text(value.text());
                break;
            case Kind::List:
                between('[', ']', value.items(), depth, [&](const Value& item) { add(item, depth + 1); });
                break;
            case Kind::Map:
                if (value.type().key == &kAny)
                    throw Failure{fmt::format("json: unsupported type: {}", value.type().name)};
                between('{', '}', value.entries(), depth, [&](const auto& entry) {
                    name(plain_text(entry.first));
                    add(entry.second, depth + 1);
                });
                break;
            case Kind::Struct: {
                if (value.type().text) {
                    text(value.type().text(value));
                    break;
                }
                size_t at = 0;
                between('{', '}', value.fields(), depth, [&](const Value& item) {
                    name(value.type().fields[at++]);
                    add(item, depth + 1);
                });
                break;
            }
        }
    }

    template <class Range, class One>
    void between(char open, char close, const Range& all, int depth, One one) {
        out_ += open;
        bool first = true;
        for (const auto& item : all) {
            if (!first) out_ += ',';
            first = false;
            new_line(depth + 1);
            one(item);
        }
        if (!first) new_line(depth);
        out_ += close;
    }

    void new_line(int depth) {
        if (style_.indent.empty()) return;
        out_ += '\n';
        for (int i = 0; i < depth; ++i) out_ += style_.indent;
    }

    void name(std::string_view name) {
        text(name);
        out_ += style_.indent.empty() ? ":" : ": ";
    }

    void real(double number) {
        if (!std::isfinite(number))
            throw Failure{fmt::format("json: unsupported value: {}", plain_text(number))};
        const double magnitude = std::fabs(number);
        if (magnitude == 0 || (magnitude >= 1e-6 && magnitude < 1e21)) {
            out_ += shortest(number, 'f');
            return;
        }
        // Remove the exponent's leading zero, because Go writes 1e-9 and not 1e-09.
        auto scientific = shortest(number, 'e');
        const auto exponent = scientific.find("e-0");
        if (exponent != scientific.npos) scientific.erase(exponent + 2, 1);
        out_ += scientific;
    }

    void text(std::string_view text) {
        require_text(text.size());
        out_ += '"';
        for (size_t i = 0; i < text.size();) {
            const auto point = next_code_point(text, i);
            const auto c = point.value;
            const bool html = style_.escape_html && (c == '<' || c == '>' || c == '&');
            if (c == '"' || c == '\\')
                (out_ += '\\') += static_cast<char>(c);
            else if (c == '\n' || c == '\r' || c == '\t' || c == '\b' || c == '\f')
                (out_ += '\\') += c == '\n' ? 'n' : c == '\r' ? 'r' : c == '\t' ? 't' : c == '\b' ? 'b' : 'f';
            else if (c < 0x20 || html || c == 0x2028 || c == 0x2029 || (c == 0xFFFD && point.length == 1))
                out_ += fmt::format("\\u{:04x}", c);
            else
                out_ += text.substr(i, point.length);
            i += point.length;
        }
        out_ += '"';
    }

    const JsonStyle& style_;
    std::string out_;
};

}  // namespace

Value parse_json(std::string_view text, Numbers numbers) {
    JsonBuilder builder(numbers, text.size());
    if (!Json::sax_parse(text.begin(), text.end(), &builder)) throw Failure{"JSON: not readable"};
    return builder.take();
}

std::string to_json(const Value& value, const JsonStyle& style) {
    return JsonWriter(style)(value);
}

Value decode_number(const Value& value) {
    if (!value.is(kNumberText) || value.is_nil()) return value;
    if (const auto integer = parse_int64(value.text(), 10)) return *integer;
    if (const auto real = parse_float64(value.text())) return *real;
    return value.as(kText);
}

}  // namespace drover::templates
