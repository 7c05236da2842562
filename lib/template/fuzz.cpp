// SPDX-License-Identifier: Apache-2.0
// libFuzzer: any bytes as a template with all functions, rendered over data that has something of every kind.
// Must end within the limits, never crash, never leak. What comes before the first null character is the
// template, the rest is JSON and YAML for it. Seeds: tests/fuzz/seeds/template.
#include <cstdint>

#include "template/fake_sources.h"
#include "template/template.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::templates;
    static const auto kFunctions = job_functions();
    static const Value kGiven = parse_json(
        R"({"data": {"a": 1, "s": "text", "l": [1, "a", null, [2]], "m": {"k": {"n": 1.5}}}, "env": {"A": "b"},
            "answers": {"key a": "1", "variable v@default": {"Items": {"k": "v"}}, "service s": [{"Port": 1}],
            "health s": [{"Service": {"Port": 2}}], "keys k": [{"Key": "k/a/b", "Value": "MQ=="}]}})",
        Numbers::Digits);
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    const auto parsed = Template::parse(std::string(text.substr(0, text.find('\0'))), {}, kFunctions);
    if (!parsed) return 0;
    GivenSources sources(kGiven);
    const auto rest = text.substr(std::min(text.find('\0'), text.size()));
    static_cast<void>(parsed->render(&sources, *kGiven.find("data")));
    static_cast<void>(parsed->render(&sources, std::string(rest)));
    return 0;
}
