// SPDX-License-Identifier: Apache-2.0
#include "template/sprig.h"

#include <cmath>

#include <fmt/format.h>

#include "template/budget.h"
#include "template/literal.h"
#include "template/print.h"
#include "template/text.h"

namespace drover::templates {

std::string sprig_text(const Value& value) {
    return value.kind() == Kind::Text && !value.is_nil() ? value.text() : plain_text(value);
}

int64_t sprig_int(const Value& value) {
    if (value.is_nil()) return 0;
    if (is_integer(value)) return as_int64(value);
    if (value.kind() == Kind::Bool) return value.boolean() ? 1 : 0;
    if (value.kind() == Kind::Float) {
        constexpr double kMax = 9.2e18;
        return std::fabs(value.real()) < kMax ? static_cast<int64_t>(value.real()) : INT64_MIN;
    }
    if (value.kind() != Kind::Text) return 0;
    // Strip a fraction of only zeros, so that "5.00" gives 5. "5.5" fails to parse and gives 0.
    auto text = value.text();
    const auto point = text.find('.');
    if (point != text.npos && text.find_first_not_of('0', point + 1) == text.npos) text.resize(point);
    return parse_int64(text, 0).value_or(0);
}

double sprig_float(const Value& value) {
    if (value.is_nil()) return 0;
    if (is_number(value)) return as_float(value);
    if (value.kind() == Kind::Bool) return value.boolean() ? 1 : 0;
    return value.kind() == Kind::Text ? parse_float64(value.text()).value_or(0) : 0;
}

bool sprig_empty(const Value& value) {
    return !truth(value);
}

const List& sprig_items(const Value& value, std::string_view what) {
    if (value.kind() == Kind::List) return value.items();
    throw Failure{fmt::format("Cannot {} on type {}", what, value.exists() ? value.type().name : "<nil>")};
}

std::vector<std::string> sprig_texts(const Value& value) {
    std::vector<std::string> out;
    if (value.is_nil()) return out;
    if (value.kind() != Kind::List) return {sprig_text(value)};
    size_t bytes = 0;
    for (const auto& item : value.items()) {
        if (!item.exists() || item.is(kAny)) continue;
        out.push_back(sprig_text(item));
        require_text(bytes += out.back().size());
    }
    return out;
}

}  // namespace drover::templates
