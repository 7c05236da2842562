// SPDX-License-Identifier: Apache-2.0
// Checks the guarantees on generated scenarios. docs/internals/testing.md describes the environment
// variables.
#include <gtest/gtest.h>

#include "base/files.h"
#include "base/log.h"
#include "tests/sim/generated/cluster.h"

namespace drover::server::sim::generated {

namespace {

constexpr uint64_t kFixedSeeds = 880;

uint64_t environment_number(const char* name, uint64_t otherwise) {
    const char* text = std::getenv(name);
    return text ? parse_uint(text).value_or(otherwise) : otherwise;
}

std::string invariant_of(const std::string& violation) {
    return violation.substr(0, violation.find(':'));
}

class GeneratedScenarios : public ::testing::Test {
 protected:
    GeneratedScenarios() { log::set_level(log::Level::Off); }

    static void report_failure(uint64_t seed, const std::string& violation) {
        fmt::print(stderr, "shrinking seed {}: {}\n{}", seed, violation,
                   format_scenario(generate_scenario(seed)));  // can take minutes
        Coverage unused;
        const auto small = shrink(generate_scenario(seed), [&](const Scenario& candidate) {
            return invariant_of(run_scenario(candidate, unused).violation) == invariant_of(violation);
        });
        ADD_FAILURE() << fmt::format("# seed {}: {}\n{}", seed, run_scenario(small, unused).violation,
                                     format_scenario(small));
    }

    Coverage coverage_;
};

TEST_F(GeneratedScenarios, KeepTheGuarantees) {
    const auto limit = static_cast<int64_t>(environment_number("DROVER_SIM_MINUTES", 0)) * kMinute;
    const uint64_t first = environment_number(
        "DROVER_SIM_SEED", limit > 0 ? static_cast<uint64_t>(unix_now() / kMillisecond) : 1);
    const uint64_t count = environment_number("DROVER_SIM_SEEDS", kFixedSeeds);
    const int64_t began = mono_now();
    std::map<std::string, uint64_t> failures;  // by invariant
    uint64_t seed = first, histories = 0;
    for (; limit > 0 ? mono_now() < began + limit : seed < first + count; ++seed) {
        if ((seed - first) % 500 == 0) fmt::print(stderr, "at seed {}\n", seed);  // locates a crash
        if (count == 1) fmt::print(stderr, "{}", format_scenario(generate_scenario(seed)));  // it may hang
        const auto [violation, digest] = run_scenario(generate_scenario(seed), coverage_);
        histories = histories * 31 + digest;
        if (violation.empty()) continue;
        if (++failures[invariant_of(violation)] <= environment_number("DROVER_SIM_SHRINK", 1))
            report_failure(seed, violation);
        else
            ADD_FAILURE() << "seed " << seed << ": " << violation;
    }
    int64_t operations = 0;
    for (const auto& [what, times] : coverage_) {
        fmt::print("{:10} {}\n", times, what);
        if (what.starts_with("operation")) operations += times;
        EXPECT_TRUE(times > 0 || seed - first < kFixedSeeds) << what << " never took effect";
    }
    fmt::print("digest of all histories: {:016x}\n", histories);
    fmt::print("{} seeds from {}, {} operations, {} per second\n", seed - first, first, operations,
               operations * kSecond / (mono_now() - began));
}

TEST_F(GeneratedScenarios, Regressions) {
    const char* path = std::getenv("DROVER_SIM_SCENARIO");
    const auto text = read_file(path ? path : DROVER_SIM_REGRESSIONS).value();
    for (const auto& one : split(replace_all(text, "\n\n", "\f"), '\f')) {
        const auto scenario = parse_scenario(one);
        if (scenario.empty()) continue;
        EXPECT_EQ(run_scenario(scenario, coverage_, path != nullptr).violation, "") << one;
    }
    EXPECT_GT(coverage_["operation run"], 0);
}

TEST_F(GeneratedScenarios, RepeatExactlyFromTheirText) {
    for (uint64_t seed = 1; seed <= 20; ++seed) {
        const auto scenario = generate_scenario(seed);
        EXPECT_EQ(run_scenario(scenario, coverage_).digest,
                  run_scenario(parse_scenario(format_scenario(scenario)), coverage_).digest)
            << seed;
    }
}

TEST_F(GeneratedScenarios, ShrinkToTheStepsThatMatter) {
    const auto fails = [](const Scenario& scenario) {
        return format_scenario(scenario).find("port") != std::string::npos;
    };
    const auto scenario = parse_scenario("cluster nodes=2\ngc\nrun job=a count=2 port\nwait s=3\nstop job=a");
    EXPECT_EQ(format_scenario(shrink(scenario, fails)), "cluster\nrun job=a port\n");
}

}  // namespace

}  // namespace drover::server::sim::generated
