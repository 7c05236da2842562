// SPDX-License-Identifier: Apache-2.0
#include "base/json.h"

#include <gtest/gtest.h>

namespace drover {
namespace {

TEST(Json, RejectsInvalidInput) {
    for (const char* text : {"", "{", "{} x"}) {
        EXPECT_TRUE(try_parse_json(text).is_discarded()) << text;
        EXPECT_THROW(parse_json_or_throw(text), nlohmann::json::exception) << text;
    }
}

TEST(Json, OmitsFilteredValues) {
    const auto shallow = [](int depth, auto, auto&) { return depth < 2; };
    EXPECT_EQ(dump_json(try_parse_json("[1,[2]]", shallow)), "[1,[]]");
}

TEST(Json, Serializes) {
    EXPECT_EQ(dump_json({{"b", 1}, {"a", "é"}}), R"({"a":"é","b":1})");
    EXPECT_EQ(dump_json_or_throw({1, 2}, {.indent = 1}), "[\n 1,\n 2\n]");
    EXPECT_EQ(dump_json("\xff", {.ascii = true}), "\"\\ufffd\"");
    EXPECT_THROW(dump_json_or_throw("\xff"), nlohmann::json::exception);
}

TEST(Json, GettersIgnoreOtherTypes) {
    const auto value = try_parse_json(R"({"n":3,"b":true,"list":["x",1],"map":{"s":"y","n":1}})");
    EXPECT_EQ(text_at(value, "map", "s"), "y");
    EXPECT_EQ(text_at(value, "n"), "");
    EXPECT_EQ(int_at(value, "n"), 3);
    EXPECT_EQ(int_at(value, "b"), 0);
    EXPECT_TRUE(bool_at(value, "b"));
    EXPECT_FALSE(bool_at(value, "n"));
    EXPECT_EQ(strings_at(value, "list"), std::vector<std::string>{"x"});
    EXPECT_EQ(strings_at(value, "map", "s"), std::vector<std::string>{"y"});
    EXPECT_EQ(map_at(value, "map"), (std::map<std::string, std::string>{{"s", "y"}}));
    EXPECT_FALSE(member_at(value, "absent"));
    EXPECT_FALSE(member_at(value, "n", "inner"));
}

}  // namespace
}  // namespace drover
