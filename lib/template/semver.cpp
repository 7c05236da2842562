// SPDX-License-Identifier: Apache-2.0
#include "template/semver.h"

#include <optional>

#include <fmt/format.h>
#include <re2/re2.h>

#include "base/strings.h"
#include "template/budget.h"
#include "template/function.h"
#include "template/literal.h"
#include "template/text.h"

namespace drover::templates {
namespace {

struct Version {
    uint64_t numbers[3] = {};
    int given = 0;  // how many numbers were specified: 2 for "1.2"
    std::string prerelease, metadata;
};

std::optional<Version> read(const std::string& text) {
    static const re2::RE2 kForm(
        R"(v?([0-9]+|[xX*])(?:\.([0-9]+|[xX*]))?(?:\.([0-9]+|[xX*]))?(?:-([0-9A-Za-z.\-]+))?(?:\+([0-9A-Za-z.\-]+))?)");
    std::string parts[3];
    Version out;
    if (!re2::RE2::FullMatch(text, kForm, &parts[0], &parts[1], &parts[2], &out.prerelease, &out.metadata))
        return std::nullopt;
    for (const auto& part : parts) {
        const auto number = parse_uint64(part, 10);
        if (!number) break;  // this part of the version is a wildcard or is missing
        out.numbers[out.given++] = *number;
    }
    return out;
}

// Compares the prerelease parts of two versions. Numeric identifiers sort by value, and before non-numeric
// ones. An empty part denotes a release, which sorts after its prereleases.
int compare_prerelease(const std::string& a, const std::string& b) {
    if (a.empty() || b.empty()) return a.empty() == b.empty() ? 0 : a.empty() ? 1 : -1;
    const auto x = split_text(a, "."), y = split_text(b, ".");
    for (size_t i = 0; i < x.size() && i < y.size(); ++i) {
        if (x[i] == y[i]) continue;
        const auto m = parse_uint64(x[i], 10), n = parse_uint64(y[i], 10);
        if (m && n) return *m < *n ? -1 : 1;
        if (m || n) return m ? -1 : 1;
        return x[i] < y[i] ? -1 : 1;
    }
    return x.size() == y.size() ? 0 : x.size() < y.size() ? -1 : 1;
}

int compare(const Version& a, const Version& b) {
    for (int i = 0; i < 3; ++i)
        if (a.numbers[i] != b.numbers[i]) return a.numbers[i] < b.numbers[i] ? -1 : 1;
    return compare_prerelease(a.prerelease, b.prerelease);
}

// Returns true if two versions agree in their first `count` components (major, minor, patch).
bool same(const Version& a, const Version& b, int count) {
    return std::equal(a.numbers, a.numbers + count, b.numbers);
}

bool fits_one(const Version& v, const std::string& sign, const Version& limit) {
    // A prerelease only matches a constraint that names a prerelease.
    if (!v.prerelease.empty() && limit.prerelease.empty() && sign != "!=") return false;
    const int order = compare(v, limit);
    const bool within = same(v, limit, limit.given);  // 1.2 means all of 1.2.x
    if (sign.empty() || sign == "=") return limit.given < 3 ? within : order == 0;
    if (sign == "!=") return limit.given < 3 ? !within : order != 0;
    if (sign == ">") return limit.given < 3 ? order > 0 && !within : order > 0;
    if (sign == "<") return order < 0;
    if (sign == ">=" || sign == "=>") return order >= 0;
    if (sign == "<=" || sign == "=<") return order <= 0 || (limit.given < 3 && within);
    if (sign == "~" || sign == "~>") return order >= 0 && same(v, limit, std::min(limit.given, 2));
    // ^ allows updates that keep the leftmost non-zero number.
    int fixed = 1;
    while (fixed < limit.given && limit.numbers[fixed - 1] == 0) ++fixed;
    return order >= 0 && same(v, limit, std::min(fixed, limit.given));
}

bool fits_all(const Version& version, std::string text, const std::string& whole) {
    static const re2::RE2 kRange(R"(\s*([^\s,]+)\s+-\s+([^\s,]+)\s*)");
    re2::RE2::GlobalReplace(&text, kRange, R"( >=\1 <=\2 )");
    static const re2::RE2 kNext(
        R"(\s*(=|!=|>|<|>=|=>|<=|=<|~|~>|\^|)\s*([0-9vxX*][0-9A-Za-z.\-+*]*)\s*(?:,|$|\s))");
    text += ' ';
    re2::StringPiece rest(text);
    std::string sign, limit;
    bool any = false;
    while (re2::RE2::Consume(&rest, kNext, &sign, &limit)) {
        check_time();
        const auto parsed = read(limit);
        if (!parsed) break;
        any = true;
        if (!fits_one(version, sign, *parsed)) return false;
    }
    if (!any || !trim(std::string_view(rest.data(), rest.size())).empty())
        throw Failure{fmt::format("improper constraint: {}", whole)};
    return true;
}

std::string printed_version(const Value& value) {
    const auto& f = value.items();
    auto text =
        fmt::format("{}.{}.{}", f[0].unsigned_integer(), f[1].unsigned_integer(), f[2].unsigned_integer());
    if (!f[3].text().empty()) text += "-" + f[3].text();
    if (!f[4].text().empty()) text += "+" + f[4].text();
    return text;
}

constexpr std::string_view kVersionNames[] = {"Major",      "Minor",    "Patch",
                                              "Prerelease", "Metadata", "Original"};

Value compared(Call& c) {
    const auto a = read(printed_version(c[0]));
    const auto b = c[1].type().name == c[0].type().name ? read(printed_version(c[1])) : std::nullopt;
    if (!b)
        throw Failure{
            fmt::format("wrong type for value; expected {}; got {}", c[0].type().name, c[1].type().name)};
    return compare(*a, *b);
}

constexpr Function kVersionMethods[] = {
    {"String", "", [](Call& c) -> Value { return printed_version(c[0]); }}, {"Compare", "v", compared}};
constexpr Type kVersion{.kind = Kind::Struct,
                        .name = "*semver.Version",
                        .fields = kVersionNames,
                        .methods = kVersionMethods,
                        .text = printed_version,
                        .pointer = true};

}  // namespace

Value parse_semver(const std::string& text) {
    const auto version = read(text);
    if (!version || version->given == 0) throw Failure{"Invalid Semantic Version"};
    return {List{version->numbers[0], version->numbers[1], version->numbers[2], version->prerelease,
                 version->metadata, text},
            kVersion};
}

bool semver_matches(const std::string& text, const std::string& constraint) {
    const auto version = read(text);
    if (!version || version->given == 0) throw Failure{"Invalid Semantic Version"};
    bool fits = false;
    for (const auto& one : split_text(replace_all(constraint, "||", "|"), "|"))
        fits |= fits_all(*version, one, constraint);
    return fits;
}

}  // namespace drover::templates
