// SPDX-License-Identifier: Apache-2.0
#include "template/spew.h"

#include <fmt/format.h>

#include "template/budget.h"
#include "template/limits.h"
#include "template/print.h"

namespace drover::templates {
namespace {

void dump(std::string& out, const Value& value, int depth) {
    if (depth > kValueDepthMax) throw Failure{"the value is nested too deeply"};
    check_output_size(out.size(), "the value is too long");
    const std::string indent(static_cast<size_t>(depth), ' ');
    if (!value.exists() || value.is(kAny)) {
        out += "(interface {}) <nil>";
        return;
    }
    out += fmt::format("({}) ", value.type().name);
    if (value.is_nil()) {
        out += "<nil>";
        return;
    }
    auto entries = [&](size_t count, auto each) {
        out += "{\n";
        for (size_t i = 0; i < count; ++i) {
            out += indent + " ";
            each(i);
            out += i + 1 < count ? ",\n" : "\n";
        }
        out += indent + "}";
    };
    switch (value.kind()) {
        case Kind::Text:
            require_text(value.text().size());
            out += fmt::format("(len={}) {}", value.text().size(), go_quoted(value.text()));
            return;
        case Kind::List:
            if (!value.items().empty()) out += fmt::format("(len={0} cap={0}) ", value.items().size());
            return entries(value.items().size(), [&](size_t i) { dump(out, value.items()[i], depth + 1); });
        case Kind::Struct:
            return entries(value.fields().size(), [&](size_t i) {
                out += fmt::format("{}: ", value.type().fields[i]);
                dump(out, value.items()[i], depth + 1);
            });
        case Kind::Map: {
            if (!value.entries().empty()) out += fmt::format("(len={}) ", value.entries().size());
            auto entry = value.entries().begin();
            return entries(value.entries().size(), [&](size_t) {
                dump(out, entry->first, depth + 1);
                out += ": ";
                dump(out, entry->second, depth + 1);
                ++entry;
            });
        }
        default:
            out += plain_text(value);
    }
}

}  // namespace

std::string spew_dump(std::span<const Value> values) {
    std::string out;
    for (const auto& value : values) {
        dump(out, value, 0);
        out += '\n';
    }
    return out;
}

}  // namespace drover::templates
