// SPDX-License-Identifier: Apache-2.0
#include <yaml.h>

#include <fmt/format.h>

#include "base/strings.h"
#include "template/budget.h"
#include "template/limits.h"
#include "template/literal.h"
#include "template/yaml.h"
#include "template/yaml_scalar.h"

namespace drover::templates {
namespace {

constexpr std::string_view kTag = "tag:yaml.org,2002:";

class YamlParser {
 public:
    explicit YamlParser(std::string_view text) {
        if (!yaml_parser_initialize(&parser_)) throw Failure{"yaml: out of memory"};
        yaml_parser_set_input_string(&parser_, reinterpret_cast<const unsigned char*>(text.data()),
                                     text.size());
    }
    ~YamlParser() {
        yaml_event_delete(&event_);
        yaml_parser_delete(&parser_);
    }
    YamlParser(const YamlParser&) = delete;
    YamlParser& operator=(const YamlParser&) = delete;

    Value document() {
        next();  // skip the stream start event
        next();
        if (event_.type == YAML_STREAM_END_EVENT) return {};
        next();
        return node(0);
    }

 private:
    void next() {
        yaml_event_delete(&event_);
        if (yaml_parser_parse(&parser_, &event_)) return;
        event_ = {};
        const auto& mark = parser_.problem_mark.line ? parser_.problem_mark : parser_.context_mark;
        throw Failure{fmt::format("yaml: line {}: {}", mark.line + 1,
                                  parser_.problem ? parser_.problem : "not readable")};
    }

    [[noreturn]] void fail(const std::string& what) const {
        throw Failure{fmt::format("yaml: line {}: {}", event_.start_mark.line + 1, what)};
    }

    static std::string text_of(const yaml_char_t* text) {
        return text ? reinterpret_cast<const char*>(text) : "";
    }

    // Parses the node that starts at the current event.
    Value node(int depth) {
        if (depth > kValueDepthMax) fail("nested too deeply");
        require_items(++nodes_);
        switch (event_.type) {
            case YAML_ALIAS_EVENT: {
                const auto name = text_of(event_.data.alias.anchor);
                const auto found = anchors_.find(name);
                if (found == anchors_.end()) fail(fmt::format("unknown anchor '{}' referenced", name));
                return found->second;
            }
            case YAML_SCALAR_EVENT: {
                const auto anchor = text_of(event_.data.scalar.anchor);
                return known(anchor, scalar());
            }
            case YAML_SEQUENCE_START_EVENT: {
                const auto anchor = text_of(event_.data.sequence_start.anchor);
                List items;
                for (next(); event_.type != YAML_SEQUENCE_END_EVENT; next()) items.push_back(node(depth + 1));
                return known(anchor, std::move(items));
            }
            case YAML_MAPPING_START_EVENT: {
                const auto anchor = text_of(event_.data.mapping_start.anchor);
                return known(anchor, mapping(depth));
            }
            default:
                fail("a value is missing");
        }
    }

    Value known(const std::string& anchor, Value value) {
        if (!anchor.empty()) anchors_.insert_or_assign(anchor, value);
        return value;
    }

    Value scalar() {
        const auto& scalar = event_.data.scalar;
        std::string text(reinterpret_cast<const char*>(scalar.value), scalar.length);
        auto tag = text_of(scalar.tag);
        if (starts_with(tag, kTag)) tag = tag.substr(kTag.size());
        if (tag == "binary") {
            const auto bytes = base64_decode(replace_all(replace_all(text, "\n", ""), " ", ""));
            if (!bytes) fail("!!binary value contains invalid base64 data");
            return *bytes;
        }
        const bool plain = tag.empty() && scalar.plain_implicit && scalar.style == YAML_PLAIN_SCALAR_STYLE;
        if (plain) return plain_scalar(text);
        if (tag != "int" && tag != "float" && tag != "bool" && tag != "null") return text;
        auto value = plain_scalar(text);
        if (tag == "float" && is_integer(value)) value = static_cast<double>(as_int64(value));
        const bool fits = tag == "int"     ? is_integer(value)
                          : tag == "float" ? value.kind() == Kind::Float
                          : tag == "bool"  ? value.is(kBool)
                                           : value.is_nil();
        if (!fits) fail(fmt::format("cannot decode !!str `{}` as a !!{}", text, tag));
        return value;
    }

    Value mapping(int depth) {
        Map entries;
        List merged;
        for (next(); event_.type != YAML_MAPPING_END_EVENT; next()) {
            const bool merge = event_.type == YAML_SCALAR_EVENT && event_.data.scalar.plain_implicit &&
                               text_of(event_.data.scalar.value) == "<<";
            auto key = node(depth + 1);
            if (key.kind() == Kind::List || key.kind() == Kind::Map)
                fail("invalid map key: only strings, numbers and booleans can be keys");
            next();
            auto value = node(depth + 1);
            if (merge && value.kind() == Kind::List) spend(value.items().size() * kStepsPerItem);
            if (!merge)
                entries.insert_or_assign(std::move(key), std::move(value));
            else if (value.kind() == Kind::List)
                merged.insert(merged.end(), value.items().begin(), value.items().end());
            else
                merged.push_back(std::move(value));
        }
        // Apply YAML merge keys (<<). Explicit keys take precedence, followed by the merged maps in their
        // listed order.
        for (const auto& map : merged) {
            if (map.kind() != Kind::Map) fail("map merge requires map or sequence of maps as the value");
            merged_ += map.entries().size();
            if (merged_ > kNodesMax) fail("the document is too large once its aliases are followed");
            entries.insert(map.entries().begin(), map.entries().end());
        }
        return {std::move(entries), kKeyedMap};
    }

    yaml_parser_t parser_ = {};
    yaml_event_t event_ = {};
    std::map<std::string, Value> anchors_;
    size_t nodes_ = 0, merged_ = 0;
};

}  // namespace

Value parse_yaml(std::string_view text) {
    // Charge the budget for %TAG directives in advance. libyaml compares each with all earlier ones, which
    // takes quadratic time and cannot be interrupted.
    size_t directives = 0;
    for (size_t at = text.find("%TAG"); at != text.npos; at = text.find("%TAG", at + 1))
        spend_bytes(++directives);
    return YamlParser(text).document();
}

}  // namespace drover::templates
