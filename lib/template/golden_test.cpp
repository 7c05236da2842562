// SPDX-License-Identifier: Apache-2.0
// Runs the golden tests in tests/golden/template. Each input is a template, and the expected output is the
// rendered text plus a newline. A "given" case instead holds JSON settings for the cases after it: the
// key `data` is the template's initial `.`, and the other keys configure FakeSources.
#include <gtest/gtest.h>

#include "base/strings.h"
#include "template/fake_sources.h"
#include "template/template.h"
#include "tests/support/golden.h"

namespace drover::templates {
namespace {

class Given {
 public:
    std::string run(const testing::GoldenCase& golden) {
        if (golden.command == "given") {
            given_ = parse_json(golden.input, Numbers::Digits);
            data_ = parse_json(golden.input);
            return "ok";
        }
        Options options;
        for (const auto& argument : golden.arguments) {
            if (argument == "error_on_missing_key") options.missing_key = MissingKey::Error;
            if (starts_with(argument, "denied=")) options.denied.push_back(argument.substr(7));
            if (starts_with(argument, "open=")) options.open = argument.substr(5);
            if (starts_with(argument, "close=")) options.close = argument.substr(6);
        }
        const auto parsed =
            Template::parse(golden.input.substr(0, golden.input.size() - 1), options, job_functions());
        if (!parsed) return "error: " + parsed.error().message();
        FakeSources sources(given_);
        const auto* data = data_.find("data");
        const auto out = parsed->render(&sources, data ? *data : Value());
        if (!out) return "error: " + out.error().message();
        return out->missing.empty() ? out->text + "\n" : "missing: " + join(out->missing, ", ");
    }

 private:
    Value given_ = Map(), data_ = Map();
};

TEST(TemplateGolden, TextInTextOut) {
    Given given;
    testing::run_golden_files("tests/golden/template", [&](const auto& golden) { return given.run(golden); });
}

}  // namespace
}  // namespace drover::templates

int main(int argc, char** argv) {
    drover::testing::golden_init(&argc, argv);
    ::testing::InitGoogleTest(&argc, argv);
    return RUN_ALL_TESTS();
}
