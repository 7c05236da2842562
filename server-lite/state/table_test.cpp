// SPDX-License-Identifier: Apache-2.0
// Goal: a Table behaves as an ordered map, and copies never see later changes. Method: random operations
// beside std::map.
#include "server-lite/state/table.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

namespace drover::server {
namespace {

std::map<std::string, int> contents(const Table<int>& table) {
    std::map<std::string, int> out;
    std::string last;
    table.each([&](std::string_view key, int value) {
        EXPECT_TRUE(out.empty() || last < key) << "keys come in order";
        last = key;
        out.emplace(key, value);
    });
    return out;
}

TEST(Table, IsAnOrderedMapWhoseCopiesStayAsTheyWere) {
    std::mt19937 random(7);
    Table<int> table;
    std::map<std::string, int> model;
    std::vector<std::pair<Table<int>, std::map<std::string, int>>> snapshots;
    for (int i = 0; i < 20'000; ++i) {
        const std::string key = "k" + std::to_string(random() % 500);
        if (random() % 3 == 0) {
            EXPECT_EQ(table.erase(key), model.erase(key) == 1);
        } else {
            table.set(key, i);
            model[key] = i;
        }
        ASSERT_EQ(table.size(), model.size());
        if (i % 997 == 0) snapshots.emplace_back(table, model);
    }
    EXPECT_EQ(contents(table), model);
    for (const auto& [snapshot, expected] : snapshots) EXPECT_EQ(contents(snapshot), expected);
    for (const auto& [key, value] : model) {
        ASSERT_NE(table.find(key), nullptr);
        EXPECT_EQ(*table.find(key), value);
    }
    EXPECT_EQ(table.find("absent"), nullptr);
}

TEST(Table, IsMadeOfManyAtOnceAsOneByOne) {
    std::mt19937 random(11);
    for (const size_t size : {0u, 1u, 2u, 3000u}) {
        std::map<std::string, int> model;
        for (size_t i = 0; i < size; ++i) model["k" + std::to_string(random() % 2000)] = static_cast<int>(i);
        Table<int>::Builder builder;
        for (const auto& [key, value] : model) builder.add(key, value);
        auto table = std::move(builder).take();
        EXPECT_EQ(contents(table), model);
        EXPECT_EQ(table.size(), model.size());
        for (int i = 0; i < 500; ++i) {  // and goes on as one
            const std::string key = "k" + std::to_string(random() % 2000);
            EXPECT_EQ(table.erase(key), model.erase(key) == 1);
            table.set(key + "x", i);
            model[key + "x"] = i;
        }
        EXPECT_EQ(contents(table), model);
    }
}

// Keys that differ in their first bytes and keys that do not, in trees of four levels that shrink to nothing.
TEST(Table, GrowsAndEmptiesAndScansFromAnyKey) {
    std::mt19937 random(3);
    const auto any_key = [&] {
        return (random() % 2 == 0 ? "" : "the-same-head/") + std::to_string(random() % 6000);
    };
    Table<int> table;
    std::map<std::string, int> model;
    for (int round = 0; round < 2; ++round) {
        for (int i = 0; i < 8000; ++i) {
            const auto key = any_key();
            table.set(key, model[key] = i);
        }
        const auto full = table;
        const auto expected = model;
        while (!model.empty()) {
            const auto from = any_key();
            const auto next = model.lower_bound(from);
            std::string first;
            table.scan(from, [&](std::string_view key, int) { return first = key, false; });
            ASSERT_EQ(first, next == model.end() ? "" : next->first) << "from " << from;
            const auto gone = next == model.end() ? model.begin() : next;
            ASSERT_TRUE(table.erase(gone->first));
            model.erase(gone);
            if (random() % 4 == 0) table.set(from, model[from] = round);
        }
        EXPECT_TRUE(table.empty() && contents(table).empty());
        EXPECT_EQ(contents(full), expected);
    }
}

TEST(Table, ShowsEachItemOnceWhileItIsChanged) {
    Table<int> table;
    std::vector<std::string> keys, seen;
    for (int i = 0; i < 1000; ++i) keys.push_back(std::to_string(i * 7919 % 1000));
    for (int round = 0; round < 2; ++round)  // from nothing to three levels, and back
        table.each_near(keys, std::identity(), [&](const std::string& key) {
            seen.push_back(key);
            if (!table.erase(key)) table.set(key, round);
        });
    EXPECT_TRUE(table.empty());
    keys.resize(2000);
    std::copy_n(keys.begin(), 1000, keys.begin() + 1000);
    EXPECT_EQ(seen, keys);
}

TEST(Table, ScansAPrefixAndStopsWhenToldTo) {
    Table<int> table;
    for (const char* key : {"a", "a/1", "a/2", "a/3", "b", "b/1"}) table.set(key, 1);
    std::vector<std::string> seen;
    table.scan_prefix("a/", [&](std::string_view key, int) { seen.emplace_back(key); });
    EXPECT_EQ(seen, (std::vector<std::string>{"a/1", "a/2", "a/3"}));
    seen.clear();
    table.scan_prefix("a", [&](std::string_view key, int) {
        seen.emplace_back(key);
        return seen.size() < 2;
    });
    EXPECT_EQ(seen, (std::vector<std::string>{"a", "a/1"}));
}

}  // namespace
}  // namespace drover::server
