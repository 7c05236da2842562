// SPDX-License-Identifier: Apache-2.0
// yamldecode(): builds a Value from libyaml's events for one document. Supports anchors, merge keys and the
// core tags. Keys must be scalars.
#include <fmt/format.h>
#include <re2/re2.h>
#include <yaml.h>

#include "base/clock.h"
#include "hcl/convert.h"
#include "hcl/function_tables.h"
#include "hcl/limits.h"
#include "hcl/scanner.h"

namespace drover::hcl {

namespace {

// Converts a YAML date or timestamp to RFC 3339 in whole seconds. Returns nullopt for other text.
std::optional<std::string> yaml_timestamp(const std::string& text) {
    static const re2::RE2 kForm(
        R"((\d{4})-(\d{1,2})-(\d{1,2})(?:([Tt ])(\d{1,2}):(\d{1,2}):(\d{1,2})(?:\.\d+)?(Z|[+-]\d\d:\d\d)?)?)");
    CivilTime t;
    std::string separator, hour, minute, second, zone;
    if (!re2::RE2::FullMatch(text, kForm, &t.year, &t.month, &t.day, &separator, &hour, &minute, &second,
                             &zone))
        return {};
    if (!separator.empty()) {
        if ((separator == " ") != zone.empty()) return {};
        t = {t.year, t.month, t.day, std::stoi(hour), std::stoi(minute), std::stoi(second)};
    }
    if (!to_unix_seconds(t)) return {};
    if (zone.empty() || zone.substr(1) == "00:00") zone = "Z";
    return fmt::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}{}", t.year, t.month, t.day, t.hour, t.minute,
                       t.second, zone);
}

// Thrown by YamlReader and caught in yaml_decode().
struct YamlError {
    std::string message;
};

class YamlReader {
 public:
    explicit YamlReader(std::string_view text) : text_(text) {
        // A final block scalar keeps its line break even if the input lacks one.
        if (!text_.ends_with('\n')) text_ += '\n';
        if (!yaml_parser_initialize(&parser_)) throw YamlError{"out of memory"};
        yaml_parser_set_input_string(&parser_, reinterpret_cast<const yaml_char_t*>(text_.data()),
                                     text_.size());
    }
    ~YamlReader() {
        yaml_event_delete(&event_);
        yaml_parser_delete(&parser_);
    }
    YamlReader(const YamlReader&) = delete;
    YamlReader& operator=(const YamlReader&) = delete;

    Value read_document() {
        check_directives();
        next();  // stream start
        if (next() == YAML_STREAM_END_EVENT) return Value::null();
        next();
        Value value = node(0);
        next();  // document end
        if (next() != YAML_STREAM_END_EVENT) fail("only one document is allowed");
        return value;
    }

 private:
    static constexpr const char* kTooLarge = "the document is too large once its aliases are followed";

    [[noreturn]] static void fail(const yaml_mark_t& at, std::string_view message) {
        throw YamlError{fmt::format("on line {}, column {}: {}", at.line + 1, at.column + 1, message)};
    }
    [[noreturn]] void fail(std::string_view message) const { fail(event_.start_mark, message); }

    static std::string string_of(const yaml_char_t* text) {
        return text ? reinterpret_cast<const char*>(text) : "";
    }

    // libyaml takes quadratic time for %TAG directives, before it returns an event.
    void check_directives() const {
        constexpr size_t kTagDirectivesMax = 100;
        size_t count = 0;
        for (size_t at = text_.find("%TAG"); at != text_.npos; at = text_.find("%TAG", at + 1)) {
            const bool may_start_line = at == 0 || text_[at - 1] < ' ' || text_[at - 1] > '~';
            if (may_start_line && ++count > kTagDirectivesMax)
                fail(fmt::format("the document has more than {} %TAG directives", kTagDirectivesMax));
        }
    }

    yaml_event_type_t next() {
        yaml_event_delete(&event_);
        if (yaml_parser_parse(&parser_, &event_)) return event_.type;
        if (!parser_.problem) throw YamlError{"out of memory"};
        if (parser_.error == YAML_READER_ERROR)
            throw YamlError{fmt::format("at byte {}: {}", parser_.problem_offset + 1, parser_.problem)};
        if (!parser_.context) fail(parser_.problem_mark, parser_.problem);
        fail(parser_.problem_mark, fmt::format("{} {} from line {}", parser_.problem, parser_.context,
                                               parser_.context_mark.line + 1));
    }

    // Reads the node that starts at the current event.
    Value node(uint32_t depth) {
        if (depth > kNestingMax) fail("nested too deeply");
        if (++elements_ > kElementsMax)
            fail(fmt::format("the document has more than {} values", kElementsMax));
        if (event_.type == YAML_SCALAR_EVENT)
            return with_properties(event_.data.scalar, [&] { return scalar(); });
        if (event_.type == YAML_SEQUENCE_START_EVENT)
            return with_properties(event_.data.sequence_start, [&] { return sequence(depth + 1); });
        if (event_.type == YAML_MAPPING_START_EVENT)
            return with_properties(event_.data.mapping_start, [&] { return mapping(depth + 1); });
        if (event_.type != YAML_ALIAS_EVENT) fail("expected a value");
        const std::string name = string_of(event_.data.alias.anchor);
        const auto found = anchors_.find(name);
        if (found == anchors_.end())
            fail(event_.end_mark, fmt::format("there is no anchor {} before this alias", quote(name)));
        return found->second;
    }

    // Applies a node's tag and anchor to the result of read(), which invalidates `start`.
    template <class Start, class Read>
    Value with_properties(const Start& start, Read read) {
        const std::string anchor = string_of(start.anchor), tag = core_tag(string_of(start.tag));
        Value value = tag.empty() ? read() : tagged(tag, read());
        if (value.weight() > kEvaluationCostMax || value.depth() > kValueDepthMax) fail(kTooLarge);
        if (!anchor.empty()) anchors_[anchor] = value;
        return value;
    }

    std::string core_tag(std::string tag) const {
        constexpr std::string_view kPrefix = "tag:yaml.org,2002:";
        if (tag.starts_with(kPrefix)) tag.replace(0, kPrefix.size(), "!!");
        for (const char* known : {"", "!", "!!str", "!!int", "!!float", "!!bool", "!!null", "!!map", "!!seq"})
            if (tag == known) return tag;
        fail(fmt::format("unsupported tag {}", tag));
    }

    Value tagged(const std::string& tag, const Value& value) const {
        if (tag == "!!null" && !value.is_null()) fail("the value is not null, which its tag requires");
        if (tag == "!!map" || tag == "!!seq" || tag == "!!null") return value;
        const Type wanted = tag == "!!str" || tag == "!" ? Type::string()
                            : tag == "!!bool"            ? Type::boolean()
                                                         : Type::number();
        if (value.is_null() && wanted.kind() == Kind::String) return Value::string("");
        Result<Value> converted = convert(value, wanted);
        if (!converted)
            fail(fmt::format("the value is not a {}, which its tag requires", wanted.friendly_name()));
        return std::move(*converted);
    }

    bool at_plain_scalar() const {
        return event_.type == YAML_SCALAR_EVENT && event_.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
    }
    std::string scalar_text() const {
        return {reinterpret_cast<const char*>(event_.data.scalar.value), event_.data.scalar.length};
    }

    Value scalar() const {
        std::string text = scalar_text();
        if (!at_plain_scalar()) return Value(std::move(text));
        for (const char* null : {"", "~", "null", "Null", "NULL"})
            if (text == null) return Value::null();
        for (const char* yes : {"true", "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON", "y", "Y"})
            if (text == yes) return Value::boolean(true);
        for (const char* no : {"false", "False", "FALSE", "no", "No", "NO", "off", "Off", "OFF", "n", "N"})
            if (text == no) return Value::boolean(false);
        if (text.size() > 2 && text[0] == '0' && (text[1] == 'x' || text[1] == 'o')) {
            if (auto number = Number::parse_integer(text.substr(2), text[1] == 'x' ? 16 : 8))
                return Value(*number);
        }
        if (std::string_view("0123456789+-.").find(text[0]) != std::string_view::npos) {
            if (auto number = Number::parse(text)) return Value(*number);
            const std::string word = to_lower_text(text);
            if (word == ".inf" || word == "+.inf" || word == "-.inf" || word == ".nan")
                fail("infinity and NaN cannot be represented");
            if (auto time = yaml_timestamp(text)) return Value(std::move(*time));
        }
        return Value(std::move(text));
    }

    Value sequence(uint32_t depth) {
        Value::Sequence out;
        while (next() != YAML_SEQUENCE_END_EVENT) out.push_back(node(depth));
        return Value::tuple(std::move(out));
    }

    Value mapping(uint32_t depth) {
        const bool block = event_.data.mapping_start.style == YAML_BLOCK_MAPPING_STYLE;
        Value::Mapping out, merged;
        while (next() != YAML_MAPPING_END_EVENT) {
            const yaml_mark_t start = event_.start_mark;
            const bool plain = at_plain_scalar();
            const std::string name = key(block, depth);
            next();
            if (plain && name == "<<")
                merge(node(depth), merged);
            else if (!out.emplace(name, node(depth)).second)
                fail(start, fmt::format("duplicate key {}", quote(name)));
        }
        out.merge(merged);
        return Value::object(std::move(out));
    }

    // A key in a block mapping is taken as written, so `on:` stays "on". In a flow mapping it becomes "true".
    std::string key(bool block, uint32_t depth) {
        const bool alias = event_.type == YAML_ALIAS_EVENT;
        const Value name = block && event_.type == YAML_SCALAR_EVENT
                               ? with_properties(event_.data.scalar, [&] { return Value(scalar_text()); })
                               : node(depth);
        if (name.is_null()) return "null";
        if (!name.type().is_primitive()) fail("a key must be a scalar");
        if (alias) charge_copy(name);
        return convert(name, Type::string())->as_string();
    }

    void merge(const Value& value, Value::Mapping& into) {
        const bool several = value.has_value() && value.type().is_sequence();
        for (const Value& source : several ? value.as_sequence() : Value::Sequence{value}) {
            if (!source.has_value() || !source.type().is_mapping())
                fail("a merge key (<<) needs a mapping, or a sequence of them");
            charge_copy(source);
            into.insert(source.as_mapping().begin(), source.as_mapping().end());
        }
    }

    // Aliases normally share their value, but merging one or using it as a key copies it.
    void charge_copy(const Value& value) {
        copied_weight_ += value.weight();
        if (copied_weight_ > kEvaluationCostMax / 8) fail(kTooLarge);
    }

    std::string text_;
    yaml_parser_t parser_ = {};
    yaml_event_t event_ = {};
    size_t elements_ = 0;
    uint64_t copied_weight_ = 0;
    std::map<std::string, Value> anchors_;
};

}  // namespace

Result<Value> yaml_decode(std::string_view text) {
    try {
        return YamlReader(text).read_document();
    } catch (const YamlError& error) {
        return Error(Code::InvalidArgument, error.message);
    }
}

}  // namespace drover::hcl
