// SPDX-License-Identifier: Apache-2.0
#include "template/print.h"

#include <fmt/format.h>

#include "base/unicode.h"
#include "template/budget.h"
#include "template/limits.h"
#include "template/print_number.h"

namespace drover::templates {
namespace {

// Formats one value with one printf verb.
class Printer {
 public:
    Printer(const Flags& flags, char32_t verb) : flags_(flags), verb_(verb) {}

    std::string operator()(const Value& value) {
        add(value, 0);
        return std::move(out_);
    }

 private:
    void add(const Value& value, int depth) {
        if (depth > kValueDepthMax) throw Failure{"a value is nested too deeply to be printed"};
        check_output_size(out_.size(), "a value is too long to be printed");
        const auto& type = value.type();
        if (!value.exists() || &type == &kAny) return nil(depth);
        if (type.text && !flags_.source && text_verb()) return text(type.text(value));
        switch (value.kind()) {
            case Kind::Any:
                return nil(depth);
            case Kind::Bool:
                if (verb_ != 't' && verb_ != 'v') return bad_verb(value);
                out_ += flags_.padded(value.boolean() ? "true" : "false");
                return;
            case Kind::Int:
            case Kind::Uint:
                if (type.untyped_number &&
                    std::string_view("eEfFgG").find(static_cast<char>(verb_)) != std::string_view::npos)
                    return real(static_cast<double>(as_int64(value)));
                return integer(value);
            case Kind::Float:
                return real(value);
            case Kind::Text:
                if (!text_verb()) return bad_verb(value);
                return text(value.text());
            case Kind::List:
                return list(value, depth);
            case Kind::Map:
                return map(value, depth);
            case Kind::Struct:
                return record(value, depth);
        }
    }

    bool text_verb() const {
        return verb_ == 'v' || verb_ == 's' || verb_ == 'q' || verb_ == 'x' || verb_ == 'X';
    }

    void nil(int depth) {
        if (depth > 0)
            out_ += flags_.source ? "interface {}(nil)" : "<nil>";
        else if (verb_ == 'v')
            out_ += flags_.padded("<nil>");
        else
            bad_verb(Value());
    }

    // Writes Go's marker for a verb that does not fit the type, such as %!d(string=a).
    void bad_verb(const Value& value) {
        out_ += "%!";
        append_utf8(out_, verb_);
        // The directive's flags and width also apply to the value inside the parentheses.
        out_ += value.exists() ? fmt::format("({}={})", value.type().name, Printer(flags_, 'v')(value))
                               : "(<nil>)";
    }

    void text(const std::string& all) {
        require_text(all.size());
        std::string_view text = all;
        if (flags_.precision) {
            const bool bytes = verb_ == 'x' || verb_ == 'X';
            size_t at = 0;
            for (int i = 0; i < *flags_.precision && at < text.size(); ++i)
                at += bytes ? 1 : next_code_point(text, at).length;
            text = text.substr(0, at);
        }
        if (verb_ == 'x' || verb_ == 'X') return hex(text);
        const bool raw =
            flags_.sharp && text.find_first_of("`\x7F") == text.npos &&
            std::none_of(text.begin(), text.end(), [](char c) { return c >= 0 && c < ' ' && c != '\t'; });
        if (verb_ == 'q' && raw)
            out_ += flags_.padded("`" + std::string(text) + "`");
        else if (verb_ == 'q' || flags_.source)
            out_ += flags_.padded(quoted_text(text, '"', flags_.plus));
        else
            out_ += flags_.padded(std::string(text));
    }

    void hex(std::string_view bytes) {
        std::string out;
        const std::string_view prefix = !flags_.sharp ? "" : verb_ == 'X' ? "0X" : "0x";
        for (size_t i = 0; i < bytes.size(); ++i) {
            if (i > 0 && flags_.space) out += ' ';
            if (i == 0 || flags_.space) out += prefix;
            const auto byte = static_cast<unsigned>(static_cast<unsigned char>(bytes[i]));
            out += verb_ == 'X' ? fmt::format("{:02X}", byte) : fmt::format("{:02x}", byte);
        }
        out_ += flags_.padded(std::move(out));
    }

    void integer(const Value& value) {
        const bool negative = value.kind() == Kind::Int && value.integer() < 0;
        const auto bits = static_cast<uint64_t>(as_int64(value));
        const auto magnitude = negative ? 0 - bits : bits;
        auto digits = [&](int base) {
            out_ += flags_.integer(magnitude, negative, base, static_cast<char>(verb_));
        };
        switch (verb_) {
            case 'v':
                if (flags_.source && value.kind() == Kind::Uint) {
                    out_ += fmt::format("0x{:x}", magnitude);
                    return;
                }
                [[fallthrough]];
            case 'd':
                return digits(10);
            case 'b':
                return digits(2);
            case 'o':
            case 'O':
                return digits(8);
            case 'x':
            case 'X':
                return digits(16);
            case 'c':
                out_ += flags_.character(bits);
                return;
            case 'q':
                out_ += flags_.quoted_character(bits);
                return;
            case 'U':
                out_ += flags_.code_point(bits);
                return;
            default:
                bad_verb(value);
        }
    }

    void real(const Value& value) {
        const bool six = verb_ == 'e' || verb_ == 'E' || verb_ == 'f' || verb_ == 'F';
        const bool known = six || verb_ == 'v' || verb_ == 'b' || verb_ == 'g' || verb_ == 'G' ||
                           verb_ == 'x' || verb_ == 'X';
        if (!known) return bad_verb(value);
        out_ += flags_.real(value.real(), verb_ == 'v' ? 'g' : static_cast<char>(verb_), six ? 6 : -1);
    }

    // Writes a collection's elements between brackets, or in Go syntax for %#v.
    template <class Range, class One>
    void between(const Value& value, std::string_view open, std::string_view close, const Range& all,
                 One one) {
        if (flags_.source) {
            out_ += value.type().name;
            if (value.is_nil() && value.kind() != Kind::Struct) {
                out_ += "(nil)";
                return;
            }
        }
        out_ += flags_.source ? "{" : open;
        bool first = true;
        for (const auto& item : all) {
            if (!first) out_ += flags_.source ? ", " : " ";
            first = false;
            one(item);
        }
        out_ += flags_.source ? "}" : close;
    }

    void list(const Value& value, int depth) {
        between(value, "[", "]", value.items(), [&](const Value& item) { add(item, depth + 1); });
    }

    void map(const Value& value, int depth) {
        between(value, "map[", "]", value.entries(), [&](const auto& entry) {
            add(entry.first, depth + 1);
            out_ += ':';
            add(entry.second, depth + 1);
        });
    }

    void record(const Value& value, int depth) {
        if (value.type().pointer && value.is_nil()) {
            out_ += "<nil>";
            return;
        }
        if (value.type().pointer) out_ += '&';
        size_t at = 0;
        between(value, "{", "}", value.fields(), [&](const Value& item) {
            const auto name = value.type().fields[at++];
            if (flags_.names || flags_.source) (out_ += name) += ':';
            add(item, depth + 1);
        });
    }

    const Flags& flags_;
    const char32_t verb_;
    std::string out_;
};

// Implements printf in one pass over the format.
class Format {
 public:
    Format(std::string_view format, std::span<const Value> values) : format_(format), values_(values) {}

    std::string run() {
        while (at_ < format_.size()) {
            const auto percent = std::min(format_.find('%', at_), format_.size());
            out_ += format_.substr(at_, percent - at_);
            at_ = percent + 1;
            if (percent < format_.size()) directive();
            check_output_size(out_.size(), "the text is too long");
        }
        if (!reordered_ && next_ < values_.size()) extra();
        return std::move(out_);
    }

 private:
    char peek() const { return at_ < format_.size() ? format_[at_] : '\0'; }

    void directive() {
        tick();
        Flags flags;
        good_index_ = true;
        after_index_ = false;
        for (;; ++at_) {
            if (peek() == '-')
                flags.minus = true;
            else if (peek() == '+')
                flags.plus = true;
            else if (peek() == '#')
                flags.sharp = true;
            else if (peek() == ' ')
                flags.space = true;
            else if (peek() == '0')
                flags.zero = true;
            else
                break;
        }
        index();
        flags.width = number("%!(BADWIDTH)");
        if (flags.width && *flags.width < 0) {
            flags.width = -*flags.width;
            flags.minus = true;
        }
        if (flags.minus) flags.zero = false;
        if (peek() == '.') {
            ++at_;
            if (after_index_) good_index_ = false;  // as in Go, "%[3].2d" is invalid
            index();
            flags.precision = number("%!(BADPREC)");
            if (flags.precision && *flags.precision < 0) {
                flags.precision.reset();
                out_ += "%!(BADPREC)";
            } else if (!flags.precision) {
                flags.precision = 0;
            }
        }
        if (!after_index_) index();
        if (at_ >= format_.size()) {
            out_ += "%!(NOVERB)";
            return;
        }
        const auto verb = next_code_point(format_, at_);
        at_ += verb.length;
        verb_with(flags, verb.value);
    }

    void verb_with(Flags& flags, uint32_t verb) {
        auto write_error = [&](std::string_view what) {
            out_ += "%!";
            append_utf8(out_, verb);
            out_ += what;
        };
        if (verb == '%') {
            out_ += '%';
        } else if (!good_index_) {
            write_error("(BADINDEX)");
        } else if (next_ >= values_.size()) {
            write_error("(MISSING)");
        } else if (verb == 'T') {
            const auto& value = values_[next_++];
            const bool nil = !value.exists() || value.is(kAny);
            out_ += nil ? flags.padded("<nil>") : Printer(flags, 's')(value.type().name);
        } else {
            if (verb == 'v') {
                flags.source = std::exchange(flags.sharp, false);
                flags.names = std::exchange(flags.plus, false);
            }
            out_ += Printer(flags, verb)(values_[next_++]);
        }
    }

    // Parses an explicit argument index such as "[2]".
    void index() {
        if (peek() != '[') return;
        reordered_ = true;
        const auto close = format_.find(']', at_);
        const auto from = at_ + 1;
        at_ = close == format_.npos ? at_ + 1 : close + 1;
        int wanted = 0;
        const auto text = close == format_.npos ? std::string_view() : format_.substr(from, close - from);
        const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), wanted);
        const bool good = error == std::errc() && end == text.data() + text.size() && wanted >= 1 &&
                          static_cast<size_t>(wanted) <= values_.size();
        if (good)
            next_ = static_cast<size_t>(wanted) - 1;
        else
            good_index_ = false;
        after_index_ = good;
    }

    // Parses a width or precision: digits, or '*' to take it from an argument.
    std::optional<int> number(std::string_view error_marker) {
        if (peek() == '*') {
            ++at_;
            after_index_ = false;
            const bool there = next_ < values_.size();
            const auto* value = there ? &values_[next_++] : nullptr;
            if (value && is_integer(*value) && std::abs(as_int64(*value)) <= kWidthMax)
                return static_cast<int>(as_int64(*value));
            out_ += error_marker;
            return std::nullopt;
        }
        int value = 0;
        const auto from = at_;
        for (; peek() >= '0' && peek() <= '9'; ++at_) {
            value = value * 10 + (peek() - '0');
            if (value > kWidthMax) return std::nullopt;
        }
        if (at_ == from) return std::nullopt;
        if (after_index_) good_index_ = false;  // as in Go, "%[3]2d" is invalid
        return value;
    }

    void extra() {
        out_ += "%!(EXTRA ";
        for (size_t i = next_; i < values_.size(); ++i) {
            if (i > next_) out_ += ", ";
            const bool nil = !values_[i].exists() || values_[i].is(kAny);
            append_text(out_,
                        nil ? "<nil>" : fmt::format("{}={}", values_[i].type().name, plain_text(values_[i])));
        }
        out_ += ')';
    }

    const std::string_view format_;
    const std::span<const Value> values_;
    std::string out_;
    size_t at_ = 0;
    size_t next_ = 0;
    bool reordered_ = false;
    bool good_index_ = true;
    bool after_index_ = false;
};

}  // namespace

std::string plain_text(const Value& value) {
    return Printer(Flags(), 'v')(value);
}

std::string printed(const Value& value) {
    return value.exists() ? plain_text(value) : "<no value>";
}

std::string print(std::span<const Value> values) {
    std::string out;
    for (size_t i = 0; i < values.size(); ++i) {
        // As in Go, add a space between two operands if neither is a string.
        if (i > 0 && values[i].kind() != Kind::Text && values[i - 1].kind() != Kind::Text) out += ' ';
        append_text(out, plain_text(values[i]));
    }
    return out;
}

std::string println(std::span<const Value> values) {
    std::string out;
    for (const auto& value : values) {
        if (&value != values.data()) out += ' ';
        append_text(out, plain_text(value));
    }
    return out + '\n';
}

std::string printf(std::string_view format, std::span<const Value> values) {
    return Format(format, values).run();
}

std::string go_quoted(std::string_view text) {
    return quoted_text(text, '"', false);
}

}  // namespace drover::templates
