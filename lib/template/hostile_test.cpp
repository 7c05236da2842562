// SPDX-License-Identifier: Apache-2.0
// Templates that would run for ever, fill the memory or the stack: each ends with an error that says so.
#include <gtest/gtest.h>

#include "template/given_sources.h"
#include "template/template.h"

namespace drover::templates {
namespace {

// Only the test of the time limit has one: on a slow machine it would end a template before the limit under
// test does.
std::string outcome(std::string text, int64_t processor_ns = INT64_MAX) {
    const auto parsed = Template::parse(std::move(text), {.processor_ns = processor_ns}, job_functions());
    if (!parsed) return parsed.error().message();
    const Value given = Map();
    GivenSources sources(given);
    const auto out = parsed->render(&sources);
    return out ? "text of " + std::to_string(out->text.size()) : out.error().message();
}

std::string repeat(std::string_view text, int count) {
    std::string out;
    for (int i = 0; i < count; ++i) out += text;
    return out;
}

void expect_refused(std::string text, const std::string& why) {
    const auto got = outcome(std::move(text));
    EXPECT_NE(got.find(why), std::string::npos) << got.substr(0, 300);
}

TEST(HostileTemplates, LoopsEnd) {
    expect_refused("{{ range 1000000000 }}{{ end }}", "does too much");
    expect_refused("{{ range 5000 }}{{ range 5000 }}x{{ end }}{{ end }}", "does too much");
    expect_refused("{{ range loop 1000000000000 }}{{ end }}", "does too much");
    expect_refused("{{ define \"a\" }}{{ template \"a\" }}{{ end }}{{ template \"a\" }}",
                   "exceeded maximum depth");
    expect_refused("{{ define \"a\" }}{{ executeTemplate \"a\" }}{{ end }}{{ template \"a\" }}",
                   "exceeded maximum depth");
}

TEST(HostileTemplates, TimeIsBounded) {
    const std::string loop = "{{ range 10000 }}{{ end }}";
    EXPECT_EQ(outcome(loop), "text of 0");
    EXPECT_NE(outcome(loop, 0).find("the template takes too long"), std::string::npos);
}

TEST(HostileTemplates, MemoryIsBounded) {
    expect_refused("{{ $x := \"12345678\" }}{{ range 100 }}{{ $x = print $x $x }}{{ end }}", "does too much");
    expect_refused(
        "{{ $x := split \"\" \"12345678\" }}{{ range 100 }}{{ $x = split \"\" (print $x $x) }}{{ end }}",
        "does too much");
    expect_refused(
        "{{ printf \"%1000000d%1000000d\" 1 2 | len }}{{ range 1000 }}{{ printf \"%999999d\" 1 }}{{ end }}",
        "longer than 16 MiB");
    expect_refused("{{ indent 200000000 \"a\" }}", "longer than 16 MiB");
    // Each list holds the one before twice: it takes no memory until it is printed.
    expect_refused(
        "{{ scratch.MapSet \"m\" \"x\" 1 }}{{ range 64 }}{{ scratch.Set \"l\" (scratch.MapValues \"m\") }}"
        "{{ scratch.MapSet \"m\" \"x\" (scratch.Get \"l\") }}{{ scratch.MapSet \"m\" \"y\" (scratch.Get "
        "\"l\") }}"
        "{{ end }}{{ scratch.Get \"m\" }}",
        "too long to be printed");
}

TEST(HostileTemplates, NothingHoldsItself) {
    expect_refused("{{ scratch.Set \"s\" scratch }}", "a map cannot be put into itself");
    expect_refused(
        "{{ scratch.MapSet \"m\" \"a\" 1 }}{{ $m := scratch.Get \"m\" }}{{ scratch.MapSet \"m\" \"b\" $m }}",
        "a map cannot be put into itself");
}

TEST(HostileTemplates, TheStackHolds) {
    expect_refused(repeat("{{ if true }}", 100000), "nested too deeply");
    expect_refused("{{ " + repeat("(", 100000) + "1" + repeat(")", 100000) + " }}", "nested too deeply");
    expect_refused("{{ parseJSON `" + repeat("[", 100000) + "` }}", "nested too deeply");
    expect_refused("{{ parseYAML `" + repeat("[", 5000) + "` }}", "nested too deeply");
    // A chain of lists far longer than any stack: it is refused where it is walked, and ends without a crash.
    const std::string chain = "{{ $x := sprig_list 1 }}{{ range 50000 }}{{ $x = sprig_list $x }}{{ end }}";
    EXPECT_EQ(outcome(chain), "text of 0");
    for (const auto* use : {"{{ $x }}", "{{ toYAML $x }}", "{{ sprig_deepCopy $x }}"})
        expect_refused(chain + use, "nested too deeply");
}

TEST(HostileTemplates, NumbersDoNotTrap) {
    EXPECT_EQ(outcome("{{ divide -1 (parseInt \"-9223372036854775808\") }}"), "text of 20");
    EXPECT_EQ(outcome("{{ modulo -1 (parseInt \"-9223372036854775808\") }}"), "text of 1");
    expect_refused("{{ divide 0 5 }}", "divide by zero");
    expect_refused("{{ slice \"abc\" -1 }}", "out of range");
    expect_refused("{{ printf \"%[99999999999999999999]d %*d\" 5 1 | len }}{{ fail }}", "not defined");
}

}  // namespace
}  // namespace drover::templates
