// SPDX-License-Identifier: Apache-2.0
// Tests that templates that would exhaust time, memory or the stack fail with a clear error.
#include <gtest/gtest.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "template/fake_sources.h"
#include "template/template.h"

namespace drover::templates {
namespace {

// Limits the address space, so that a function that allocates before checking the budget fails the test.
class HostileTemplates : public ::testing::Test {
    void SetUp() override {
#ifndef DROVER_SANITIZED  // sanitizers need terabytes of address space
        constexpr rlimit kMemory{768u << 20, 768u << 20};
        ASSERT_EQ(::setrlimit(RLIMIT_AS, &kMemory), 0);
#endif
    }
};

// Renders a template and describes the result or error. There is no time limit by default: on a slow machine
// it could trigger before the limit under test.
std::string outcome(std::string text, int64_t cpu_ns_max = INT64_MAX) {
    const auto parsed = Template::parse(std::move(text), {.cpu_ns_max = cpu_ns_max}, job_functions());
    if (!parsed) return parsed.error().message();
    const Value given = Map();
    FakeSources sources(given);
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

TEST_F(HostileTemplates, LoopsEnd) {
    expect_refused("{{ range 1000000000 }}{{ end }}", "is too expensive");
    expect_refused("{{ range 5000 }}{{ range 5000 }}x{{ end }}{{ end }}", "is too expensive");
    expect_refused("{{ range loop 1000000000000 }}{{ end }}", "is too expensive");
    expect_refused("{{ define \"a\" }}{{ template \"a\" }}{{ end }}{{ template \"a\" }}",
                   "exceeded maximum depth");
    expect_refused("{{ define \"a\" }}{{ executeTemplate \"a\" }}{{ end }}{{ template \"a\" }}",
                   "exceeded maximum depth");
}

TEST_F(HostileTemplates, TimeIsBounded) {
    const std::string loop = "{{ range 10000 }}{{ end }}";
    EXPECT_EQ(outcome(loop), "text of 0");
    EXPECT_NE(outcome(loop, 0).find("the template takes too long"), std::string::npos);
}

TEST_F(HostileTemplates, MemoryIsBounded) {
    expect_refused("{{ $x := \"12345678\" }}{{ range 100 }}{{ $x = print $x $x }}{{ end }}",
                   "is too expensive");
    expect_refused(
        "{{ $x := split \"\" \"12345678\" }}{{ range 100 }}{{ $x = split \"\" (print $x $x) }}{{ end }}",
        "is too expensive");
    expect_refused(
        "{{ printf \"%1000000d%1000000d\" 1 2 | len }}{{ range 1000 }}{{ printf \"%999999d\" 1 }}{{ end }}",
        "longer than 16 MiB");
    expect_refused("{{ indent 200000000 \"a\" }}", "longer than 16 MiB");
    // Each list holds the previous one twice, so it is small in memory but exponential when printed.
    expect_refused(
        "{{ scratch.MapSet \"m\" \"x\" 1 }}{{ range 64 }}{{ scratch.Set \"l\" (scratch.MapValues \"m\") }}"
        "{{ scratch.MapSet \"m\" \"x\" (scratch.Get \"l\") }}{{ scratch.MapSet \"m\" \"y\" (scratch.Get "
        "\"l\") }}"
        "{{ end }}{{ scratch.Get \"m\" }}",
        "too long to be printed");
}

// A template prefix that uses all but about 8 MB of the rendering budget, so that a test exhausts it quickly.
// It defines $s (100 kB), $list (which holds $s 16,384 times) and $map (1,000 entries).
const std::string kNearlySpent = R"(
    {{ $s := sprig_repeat 100000 "a" }}{{ range 2430 }}{{ $n := len $s }}{{ end }}
    {{ $list := sprig_list $s }}{{ range 14 }}{{ $list = sprig_concat $list $list }}{{ end }}
    {{ $map := sprig_split "" (sprig_repeat 1000 "a") | toJSON | parseJSON }})";

void expect_over_budget(const std::string& action, const std::string& function) {
    SCOPED_TRACE(action.substr(0, 100));
    expect_refused(kNearlySpent + "{{ " + action + " }}",
                   function + ": the template is too expensive: the limit is 4000000 steps or 256 MB");
}

TEST_F(HostileTemplates, FunctionsStopBeforeTheyMultiplyTheirArguments) {
    expect_over_budget(R"(split "" (slice $s 0 20000) | join $s)", "join");
    expect_over_budget("sprig_join $s (sprig_until 20000)", "sprig_join");
    expect_over_budget("sprig_toStrings $list", "sprig_toStrings");
    expect_over_budget("sprig_sortAlpha $list", "sprig_sortAlpha");
    expect_over_budget("sprig_wrapWith 1 $s $s", "sprig_wrapWith");
    expect_over_budget("sprig_shuffle $s", "sprig_shuffle");
    expect_over_budget(R"(sprig_clean (sprig_repeat 100000 "/"))", "sprig_clean");
    expect_over_budget(R"(sprig_genSelfSignedCert "a" nil $list 1)", "sprig_genSelfSignedCert");
    expect_over_budget("sprig_keys" + repeat(" $map", 100), "sprig_keys");
    expect_over_budget(R"(parseYAML (sprig_repeat 50000 "- a\r"))", "parseYAML");
    for (const std::string function : {"print", "println", "html", "sprig_cat", "sprig_squote"})
        expect_over_budget(function + repeat(" (sprig_list $s)", 20), function);
    expect_refused(
        R"({{ $s := sprig_repeat 100000 "a" }}{{ regexReplaceAll ".+" (sprig_repeat 50000 "$0") $s }})",
        "the limit is 16777216 bytes");
    expect_refused(kNearlySpent + "{{ toTOML $list }}", "the limit is 16 MiB");
}

TEST_F(HostileTemplates, EveryCopyIsCharged) {
    for (const std::string function : {"slice", "sprig_compact", "sprig_deepCopy"})
        expect_over_budget("range 100 }}{{ $copy := " + function + " $list }}{{ end", function);
    for (const std::string function : {"sprig_values", "sprig_omit", "explodeMap"})
        expect_over_budget("range 100 }}{{ $copy := " + function + " $map }}{{ end", function);
    expect_refused(kNearlySpent + R"({{ define "a" }}{{ . }}{{ . }}{{ executeTemplate "a" . }}{{ end }})"
                                  R"({{ template "a" $s }})",
                   "is too expensive");
}

TEST_F(HostileTemplates, NoFunctionHidesOrRenewsTheBudget) {
    expect_over_budget(R"(sprig_fromJson (print "[" (sprig_repeat 100000 "1,") "1]"))", "sprig_fromJson");
    expect_over_budget(R"(sockaddr "range 200000 }}{{ end")", "sockaddr");
}

TEST_F(HostileTemplates, TheTimeLimitInterruptsAFunction) {
    for (const char* text :
         {"{{ $a := 1 }}{{ $b := 1 }}{{ range 60 }}{{ $a = sprig_list $a $a }}{{ $b = sprig_list $b $b }}"
          "{{ end }}{{ sprig_deepEqual $a $b }}",
          "{{ containsNone (sprig_reverse (sprig_until 100000)) (sprig_untilStep -100000 0 1) }}",
          R"({{ range 100 }}{{ sprig_bcrypt "a" }}{{ end }})"})
        EXPECT_NE(outcome(text, 200 * kMillisecond).find("takes too long"), std::string::npos) << text;
}

TEST_F(HostileTemplates, RegularExpressionsAreBounded) {
    EXPECT_EQ(outcome(R"({{ regexMatch `^\pL{1,63}$` "a" }})"), "text of 4");
    expect_refused(R"({{ regexMatch `\pL{300}` "a" }})", "limit of 2 MiB");
    for (const std::string part : {"\\pL", "a{0,1000}", "a{1000,}b", "(a)(b)"})
        expect_refused("{{ regexMatch `" + repeat(part, 1000) + "` `a` }}", "limit of 500000 instructions");
    expect_refused(R"({{ regexMatch "a[ab]{999}c" (sprig_repeat 1000000 "a") }})",
                   "the text has 1000000 bytes, the limit for this regular expression is");
}

TEST_F(HostileTemplates, ErrorMessagesAreBounded) {
    expect_refused(R"({{ sprig_fail (sprig_repeat 100000 "a") }})", "message is longer than 64 KiB");
}

TEST_F(HostileTemplates, ALargeProxyConfigurationFits) {
    const std::string service = R"({"ID": "_nomad-task-0b0f3a52-6c1e-4b7a-9d55-3f1c2a7e8b90-web-http",
        "ServiceName": "web", "Namespace": "default", "NodeID": "0b0f3a52-6c1e-4b7a-9d55-3f1c2a7e8b90",
        "AllocID": "0b0f3a52-6c1e-4b7a-9d55-3f1c2a7e8b90", "Datacenter": "dc1", "JobID": "web",
        "Tags": ["a", "b"], "Address": "10.0.0.1", "Port": 80, "CreateIndex": 1, "ModifyIndex": 1})";
    const Value given =
        Map{{"answers", Map{{"service web", "[" + repeat(service + ",", 999) + service + "]"}}}};
    FakeSources sources(given);
    // `kNearlySpent` leaves about 3% of the rendering budget, which must suffice for 1,000 service instances.
    const auto parsed = Template::parse(
        kNearlySpent +
            R"({{ range nomadService "web" }}{{ .Address }}:{{ .Port }} {{ join "," .Tags }};{{ end }})",
        {.cpu_ns_max = INT64_MAX}, job_functions());
    const auto out = parsed->render(&sources);
    ASSERT_TRUE(out) << out.error().message();
    EXPECT_TRUE(out->text.ends_with(repeat("10.0.0.1:80 a,b;", 1000)));
}

TEST_F(HostileTemplates, RejectsCyclicMaps) {
    expect_refused("{{ scratch.Set \"s\" scratch }}", "a map cannot contain itself");
    expect_refused(
        "{{ scratch.MapSet \"m\" \"a\" 1 }}{{ $m := scratch.Get \"m\" }}{{ scratch.MapSet \"m\" \"b\" $m }}",
        "a map cannot contain itself");
}

TEST_F(HostileTemplates, DeepNestingDoesNotOverflowStack) {
    expect_refused(repeat("{{ if true }}", 100000), "nested too deeply");
    expect_refused("{{ " + repeat("(", 100000) + "1" + repeat(")", 100000) + " }}", "nested too deeply");
    expect_refused("{{ parseJSON `" + repeat("[", 100000) + "` }}", "nested too deeply");
    expect_refused("{{ parseYAML `" + repeat("[", 5000) + "` }}", "nested too deeply");
    // Nesting deep enough to overflow the stack: traversing it must fail, and freeing it must not crash.
    const std::string chain = "{{ $x := sprig_list 1 }}{{ range 50000 }}{{ $x = sprig_list $x }}{{ end }}";
    EXPECT_EQ(outcome(chain), "text of 0");
    for (const auto* use : {"{{ $x }}", "{{ toYAML $x }}", "{{ sprig_deepCopy $x }}"})
        expect_refused(chain + use, "nested too deeply");
}

TEST_F(HostileTemplates, WrongKindsAndUnsetFieldsAreErrors) {
    expect_refused("{{ explode 1 }}", "error calling explode: wrong type for value");
    const Value given = Map{{"answers", Map{{"certificate p", "{}"}}}};
    FakeSources sources(given);
    EXPECT_FALSE(Template::parse(R"({{ (pkiCert "p").Data.Data }})", {}, job_functions())->render(&sources));
}

TEST_F(HostileTemplates, NumbersDoNotTrap) {
    EXPECT_EQ(outcome("{{ divide -1 (parseInt \"-9223372036854775808\") }}"), "text of 20");
    EXPECT_EQ(outcome("{{ modulo -1 (parseInt \"-9223372036854775808\") }}"), "text of 1");
    expect_refused("{{ divide 0 5 }}", "divide by zero");
    expect_refused("{{ slice \"abc\" -1 }}", "out of range");
    expect_refused("{{ printf \"%[99999999999999999999]d %*d\" 5 1 | len }}{{ fail }}", "not defined");
}

}  // namespace
}  // namespace drover::templates
