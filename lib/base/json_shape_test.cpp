// SPDX-License-Identifier: Apache-2.0
#include "base/json_shape.h"

#include <gtest/gtest.h>

#include <random>

#include "base/json.h"

namespace drover {
namespace {

// Generates a value at `depth`, and adds its shape to `shape`.
nlohmann::json random_json(std::mt19937& random, size_t depth, JsonShape& shape) {
    const auto text = [&] {
        std::string out(random() % 5, ' ');
        for (char& c : out) c = "[]{},\"\\ "[random() % 8];
        return out;
    };
    const auto kind = random() % (depth < 6 ? 5 : 2);
    if (kind == 0) return text();
    if (kind == 1) return random();
    shape.depth = std::max(shape.depth, depth + 1);
    auto value = kind == 2 ? nlohmann::json::object() : nlohmann::json::array();
    for (auto count = random() % 4; count > 0; --count) {
        auto item = random_json(random, depth + 1, shape);
        (value.is_array() ? value[value.size()] : value[text() + std::to_string(count)]) = std::move(item);
        if (value.is_array()) ++shape.list_elements;
    }
    return value;
}

TEST(JsonShape, AgreesWithGeneratedValues) {
    for (unsigned seed = 0; seed < 1000; ++seed) {
        std::mt19937 random(seed);
        JsonShape expected;
        const auto text = dump_json(random_json(random, 0, expected), {.indent = seed % 2 ? 1 : -1});
        ASSERT_EQ(measure_json(text).depth, expected.depth) << text;
        ASSERT_EQ(measure_json(text).list_elements, expected.list_elements) << text;
    }
}

TEST(JsonShape, TheParsersRefuseDeepText) {
    const auto nested = [](size_t depth) { return std::string(depth, '[') + std::string(depth, ']'); };
    EXPECT_TRUE(try_parse_json(nested(kJsonDepthMax)).is_array());
    for (const size_t depth : {kJsonDepthMax + 1, size_t{1'000'000}}) {
        EXPECT_TRUE(try_parse_json(nested(depth)).is_discarded());
        EXPECT_THROW(parse_json_or_throw(nested(depth)), nlohmann::json::exception);
    }
}

TEST(JsonShape, LongListsNeedLongElements) {
    const auto list = [](size_t count, const std::string& element) {
        std::string text = "[" + element;
        while (--count > 0) text.append(",").append(element);
        return text + "]";
    };
    EXPECT_TRUE(within_json_limits(list(500'000, "{}")));
    EXPECT_FALSE(within_json_limits(list(500'001, "{}")));
    EXPECT_TRUE(within_json_limits(list(500'001, R"({"name": "value"})")));
}

}  // namespace
}  // namespace drover
