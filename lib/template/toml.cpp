// SPDX-License-Identifier: Apache-2.0
#include "template/toml.h"

#include <fmt/format.h>

#include "base/strings.h"
#include "template/budget.h"
#include "template/json.h"
#include "template/limits.h"
#include "template/print.h"

namespace drover::templates {
namespace {

std::string toml_text(std::string_view text) {
    require_text(text.size());
    std::string out = "\"";
    for (const char c : text) {
        constexpr std::string_view kEscaped = "\b\t\n\f\r\"\\", kLetters = "btnfr\"\\";
        const auto at = kEscaped.find(c);
        if (at != kEscaped.npos)
            (out += '\\') += kLetters[at];
        else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7F)
            out += fmt::format("\\u{:04x}", static_cast<unsigned>(c));
        else
            out += c;
    }
    return out + '"';
}

std::string toml_key(std::string_view key) {
    const bool bare = !key.empty() && std::all_of(key.begin(), key.end(), [](unsigned char c) {
        return std::isalnum(c) || c == '_' || c == '-';
    });
    return bare ? std::string(key) : toml_text(key);
}

class TomlWriter {
 public:
    std::string operator()(const Value& value) {
        if (is_table(value))
            table({}, value);
        else
            inline_value(value, 0);
        return std::move(out_);
    }

 private:
    static bool is_table(const Value& value) {
        return value.kind() == Kind::Map || value.kind() == Kind::Struct;
    }
    static bool is_table_list(const Value& value) {
        return value.kind() == Kind::List && !value.items().empty() &&
               std::all_of(value.items().begin(), value.items().end(), is_table);
    }

    static std::vector<std::pair<std::string_view, Value>> entries_of(const Value& value) {
        std::vector<std::pair<std::string_view, Value>> out;
        if (value.kind() == Kind::Struct) {
            for (size_t i = 0; i < value.fields().size(); ++i)
                out.emplace_back(value.type().fields[i], value.items()[i]);
            return out;
        }
        for (const auto& [key, item] : value.entries()) {
            if (key.kind() != Kind::Text) throw Failure{"toml: cannot encode a map with non-string key type"};
            out.emplace_back(key.text(), item);
        }
        return out;
    }

    void indent(const std::vector<std::string_view>& path) {
        for (size_t i = 1; i < path.size(); ++i) out_ += "  ";
    }

    // Writes a table's plain keys first, then its subtables.
    void table(const std::vector<std::string_view>& path, const Value& value) {
        if (path.size() > kValueDepthMax) throw Failure{"toml: nested too deeply"};
        check_output_size(out_.size(), "toml: too long");
        const auto entries = entries_of(value);
        spend(entries.size());
        for (const auto& [key, item] : entries) {
            if (is_table(item) || is_table_list(item) || item.is_nil()) continue;
            for (size_t i = 0; i < path.size(); ++i) out_ += "  ";
            out_ += toml_key(key) + " = ";
            inline_value(item, 0);
            out_ += '\n';
        }
        for (const auto& [key, item] : entries) {
            if (!is_table(item) && !is_table_list(item)) continue;
            auto inner = path;
            inner.push_back(key);
            std::vector<std::string> names;
            for (const auto& part : inner) names.push_back(toml_key(part));
            auto head = [&](std::string_view open, std::string_view close, const Value& of) {
                if (!out_.empty() && path.empty()) out_ += '\n';
                indent(inner);
                ((out_ += open) += join(names, ".")) += close;
                out_ += '\n';
                table(inner, of);
            };
            if (is_table(item)) head("[", "]", item);
            if (is_table_list(item))
                for (const auto& one : item.items()) head("[[", "]]", one);
        }
    }

    void inline_value(const Value& value, int depth) {
        if (depth > kValueDepthMax) throw Failure{"toml: nested too deeply"};
        check_output_size(out_.size(), "toml: too long");
        if (value.is_nil()) throw Failure{"toml: cannot encode array with nil element"};
        if (value.is(kNumberText)) return inline_value(decode_number(value), depth);
        if (value.kind() == Kind::Text) {
            out_ += toml_text(value.text());
        } else if (value.kind() == Kind::Float) {
            auto text = shortest(value.real(), 'f');
            if (text.find_first_of(".ni") == std::string::npos) text += ".0";
            out_ += text;
        } else if (value.kind() == Kind::List) {
            out_ += '[';
            for (const auto& item : value.items()) {
                if (&item != value.items().data()) out_ += ", ";
                inline_value(item, depth + 1);
            }
            out_ += ']';
        } else if (is_table(value)) {
            out_ += '{';
            bool first = true;
            for (const auto& [key, item] : entries_of(value)) {
                if (!std::exchange(first, false)) out_ += ", ";
                out_ += toml_key(key) + " = ";
                inline_value(item, depth + 1);
            }
            out_ += '}';
        } else {
            out_ += plain_text(value);
        }
    }

    std::string out_;
};

}  // namespace

std::string to_toml(const Value& value) {
    return TomlWriter()(value);
}

}  // namespace drover::templates
