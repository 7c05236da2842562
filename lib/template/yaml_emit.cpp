// SPDX-License-Identifier: Apache-2.0
#include <yaml.h>

#include <cmath>

#include <fmt/format.h>

#include "base/strings.h"
#include "base/unicode.h"
#include "template/budget.h"
#include "template/json.h"
#include "template/limits.h"
#include "template/print.h"
#include "template/yaml.h"
#include "template/yaml_scalar.h"

namespace drover::templates {
namespace {

// Natural sort order: a2 before a10, and punctuation and digits before letters.
bool key_before(std::string_view a, std::string_view b) {
    auto number = [](std::string_view text, size_t& at) {
        uint64_t value = 0;
        for (; at < text.size() && text[at] >= '0' && text[at] <= '9'; ++at)
            value = value * 10 + static_cast<uint64_t>(text[at] - '0');
        return value;
    };
    for (size_t i = 0; i < a.size() && i < b.size();) {
        const auto x = next_code_point(a, i), y = next_code_point(b, i);
        if (x.value == y.value) {
            i += x.length;
            continue;
        }
        const bool x_letter = is_letter(x.value), y_letter = is_letter(y.value);
        if (x_letter && y_letter) return x.value < y.value;
        if (x_letter || y_letter) return y_letter;
        // If the keys first differ at a '0', go back to the start of the number, so that the '0' is not
        // mistaken for a leading zero.
        size_t digits = i;
        if (x.value == '0' || y.value == '0')
            while (digits > 0 && a[digits - 1] >= '0' && a[digits - 1] <= '9') --digits;
        size_t x_end = digits, y_end = digits;
        const auto x_number = number(a, x_end), y_number = number(b, y_end);
        if (x_number != y_number) return x_number < y_number;
        if (x_end != y_end) return x_end < y_end;
        return x.value < y.value;
    }
    return a.size() < b.size();
}

int key_group(const Value& key) {
    return key.kind() == Kind::Bool ? 0 : is_number(key) ? 1 : key.kind() == Kind::Text ? 3 : 2;
}

class Emitter {
 public:
    Emitter() {
        if (!yaml_emitter_initialize(&emitter_)) throw Failure{"yaml: out of memory"};
        yaml_emitter_set_unicode(&emitter_, 1);
        yaml_emitter_set_output(
            &emitter_,
            [](void* out, unsigned char* bytes, size_t size) {
                auto& text = *static_cast<std::string*>(out);
                text.append(reinterpret_cast<const char*>(bytes), size);
                return text.size() <= kOutputBytesMax ? 1 : 0;
            },
            &out_);
    }
    ~Emitter() { yaml_emitter_delete(&emitter_); }
    Emitter(const Emitter&) = delete;
    Emitter& operator=(const Emitter&) = delete;

    std::string document(const Value& value) {
        emit([](auto* event) { return yaml_stream_start_event_initialize(event, YAML_UTF8_ENCODING); });
        emit([](auto* event) {
            return yaml_document_start_event_initialize(event, nullptr, nullptr, nullptr, 1);
        });
        node(value, 0);
        emit([](auto* event) { return yaml_document_end_event_initialize(event, 1); });
        emit([](auto* event) { return yaml_stream_end_event_initialize(event); });
        return std::move(out_);
    }

 private:
    template <class Initialize>
    void emit(Initialize initialize) {
        yaml_event_t event;
        if (!initialize(&event) || !yaml_emitter_emit(&emitter_, &event)) {
            check_output_size(out_.size(), "yaml: too long");
            throw Failure{fmt::format("yaml: {}", emitter_.problem ? emitter_.problem : "cannot be written")};
        }
    }

    void scalar(const std::string& text, yaml_scalar_style_t style, const char* tag = nullptr) {
        emit([&](auto* event) {
            const auto* bytes = reinterpret_cast<const yaml_char_t*>(text.data());
            return yaml_scalar_event_initialize(event, nullptr, reinterpret_cast<const yaml_char_t*>(tag),
                                                bytes, static_cast<int>(text.size()), tag ? 0 : 1,
                                                tag ? 0 : 1, style);
        });
    }

    void text(const std::string& text) {
        if (!is_valid_utf8(text))
            return scalar(base64_encode(text), YAML_PLAIN_SCALAR_STYLE, "tag:yaml.org,2002:binary");
        const bool lines = text.find('\n') != std::string::npos;
        scalar(text, lines                 ? YAML_LITERAL_SCALAR_STYLE
                     : reads_as_text(text) ? YAML_PLAIN_SCALAR_STYLE
                                           : YAML_DOUBLE_QUOTED_SCALAR_STYLE);
    }

    void node(const Value& value, int depth) {
        if (depth > kValueDepthMax) throw Failure{"yaml: nested too deeply"};
        tick();
        const bool collection = value.kind() == Kind::List || value.kind() == Kind::Map;
        if (value.is_nil() && !collection) return scalar("null", YAML_PLAIN_SCALAR_STYLE);
        switch (value.kind()) {
            case Kind::Text:
                return value.is(kNumberText) ? node(decode_number(value), depth) : text(value.text());
            case Kind::Float:
                return scalar(std::isnan(value.real())   ? ".nan"
                              : std::isinf(value.real()) ? value.real() < 0 ? "-.inf" : ".inf"
                                                         : shortest(value.real(), 'g'),
                              YAML_PLAIN_SCALAR_STYLE);
            case Kind::List:
                emit([&](auto* event) {
                    const auto style =
                        value.items().empty() ? YAML_FLOW_SEQUENCE_STYLE : YAML_BLOCK_SEQUENCE_STYLE;
                    return yaml_sequence_start_event_initialize(event, nullptr, nullptr, 1, style);
                });
                for (const auto& item : value.items()) node(item, depth + 1);
                return emit([](auto* event) { return yaml_sequence_end_event_initialize(event); });
            case Kind::Map:
            case Kind::Struct:
                return mapping(value, depth);
            default:
                return scalar(plain_text(value), YAML_PLAIN_SCALAR_STYLE);
        }
    }

    void mapping(const Value& value, int depth) {
        std::vector<std::pair<Value, Value>> entries;
        if (value.kind() == Kind::Map) {
            entries.assign(value.entries().begin(), value.entries().end());
            std::stable_sort(entries.begin(), entries.end(), [](const auto& a, const auto& b) {
                const auto &x = a.first, &y = b.first;
                if (key_group(x) != key_group(y)) return key_group(x) < key_group(y);
                if (is_number(x)) return as_float(x) < as_float(y);
                return x.kind() == Kind::Text && key_before(x.text(), y.text());
            });
        } else {
            for (size_t i = 0; i < value.fields().size(); ++i)
                entries.emplace_back(to_lower(value.type().fields[i]), value.items()[i]);
        }
        emit([&](auto* event) {
            const auto style = entries.empty() ? YAML_FLOW_MAPPING_STYLE : YAML_BLOCK_MAPPING_STYLE;
            return yaml_mapping_start_event_initialize(event, nullptr, nullptr, 1, style);
        });
        for (const auto& [key, item] : entries) {
            node(key, depth + 1);
            node(item, depth + 1);
        }
        emit([](auto* event) { return yaml_mapping_end_event_initialize(event); });
    }

    yaml_emitter_t emitter_ = {};
    std::string out_;
};

}  // namespace

std::string to_yaml(const Value& value) {
    return Emitter().document(value);
}

}  // namespace drover::templates
