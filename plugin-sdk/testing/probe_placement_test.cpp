// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/probe_placement.h"

#include <gtest/gtest.h>

namespace drover::sdk::testing {
namespace {

Value script(const char* text) {
    return Value::Map{{"script", text}};
}

TEST(ProbePlacement, ReplacesACommandOrAnArgument) {
    for (const char* sleep : {"sleep", "/bin/sleep", "/usr/bin/sleep"}) {
        Value config = Value::Map{{"run", Value::Map{{"args", Value::List{sleep, "9"}}}}};
        EXPECT_EQ(replace_sleep(config, "/p"), SleepUse::Command) << sleep;
        EXPECT_EQ(config, Value(Value::Map{{"run", Value::Map{{"args", Value::List{"/p", "9"}}}}}));
    }
}

TEST(ProbePlacement, ReplacesTheLastSleepOfAScript) {
    Value config = script("sleep 0.1;echo ready; exec sleep 9");
    EXPECT_EQ(replace_sleep(config, "/p"), SleepUse::AfterExec);
    EXPECT_EQ(config, script("sleep 0.1;echo ready; exec /p 9"));
}

TEST(ProbePlacement, KnowsThatAShellMayRemain) {
    Value config = script("while :;do sleep 1;done");
    EXPECT_EQ(replace_sleep(config, "/p"), SleepUse::InScript);
    EXPECT_EQ(config, script("while :;do /p 1;done"));
}

TEST(ProbePlacement, ReplacesTheDurationOnlyIfItIsCertain) {
    Value config = Value::Map{{"command", "sleep"}, {"args", Value::List{"9"}}};
    EXPECT_TRUE(replace_sleep_argument(config, "a b"));
    EXPECT_EQ(config, Value(Value::Map{{"command", "sleep"}, {"args", Value::List{"a b"}}}));
    config = Value::Map{{"args", Value::List{"sleep", "9"}}, {"group_add", Value::List{"44"}}};
    EXPECT_FALSE(replace_sleep_argument(config, "a b"));
    config = Value::Map{{"args", Value::List{"-c", "exec sleep $0", "9"}}};
    EXPECT_FALSE(replace_sleep_argument(config, "a b"));
}

TEST(ProbePlacement, LeavesOtherWordsAndKeysAlone) {
    Value config = Value::Map{{"sleep", 3}, {"module", "sleep.wasm"}, {"image", "library/sleep"}};
    EXPECT_EQ(replace_sleep(config, "/p"), std::nullopt);
}

}  // namespace
}  // namespace drover::sdk::testing
