// SPDX-License-Identifier: Apache-2.0
// Tests pagination, ordering and early termination of list queries.
#include "server-lite/rpc/page.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using Keys = std::vector<std::string>;

Table<int> numbers() {
    Table<int> table;
    for (int i = 0; i < 1000; ++i) table.set(fmt::format("n{:03}", i), i);
    return table;
}

Keys by_key(const std::string& prefix, const std::string& next, bool reverse, size_t most) {
    Keys seen;
    each_by_key(numbers(), prefix, next, reverse, [&](std::string_view key, int) {
        seen.emplace_back(key);
        return seen.size() < most;
    });
    return seen;
}

TEST(Page, IteratesFromTheTokenUntilFull) {
    EXPECT_EQ(by_key("n", "", false, 2), (Keys{"n000", "n001"}));
    EXPECT_EQ(by_key("n", "n500", false, 2), (Keys{"n500", "n501"}));
    EXPECT_EQ(by_key("n99", "", false, 100).size(), 10u);
    EXPECT_EQ(by_key("n99", "n998", false, 100), (Keys{"n998", "n999"}));
    EXPECT_EQ(by_key("", "", true, 2), (Keys{"n999", "n998"}));
    EXPECT_EQ(by_key("n", "n500", true, 2), (Keys{"n500", "n499"}));
    EXPECT_EQ(by_key("x", "", false, 100), Keys{});
}

TEST(Page, ListsInCreationOrder) {
    auto ids = [](const cluster::QueryOptions& query, size_t most) {
        Keys seen;
        auto status = each_by_creation(
            numbers(), query, [](int i) { return static_cast<uint64_t>(1000 - i); },
            [&](const CreationKey& age, int) {
                seen.emplace_back(age.id);
                return seen.size() < most;
            });
        EXPECT_TRUE(status);
        return seen;
    };
    cluster::QueryOptions query;
    EXPECT_EQ(ids(query, 2), (Keys{"n999", "n998"}));
    query.set_next_token(CreationKey{500, "n500"}.token());
    EXPECT_EQ(ids(query, 2), (Keys{"n500", "n499"}));
    query.set_reverse(true);
    EXPECT_EQ(ids(query, 2), (Keys{"n500", "n501"}));
    query.set_next_token("500.n500");  // Nomad's unpadded token format
    EXPECT_EQ(ids(query, 1), Keys{"n500"});
    query.clear_next_token();
    query.set_prefix("n00");
    EXPECT_EQ(ids(query, 100).size(), 10u);
    query.set_next_token("nonsense");
    EXPECT_FALSE(each_by_creation(
        numbers(), query, [](int) { return uint64_t{1}; }, [](const CreationKey&, int) { return true; }));
}

TEST(Page, ReturnsTheNextPageToken) {
    cluster::QueryOptions query;
    query.set_per_page(2);
    cluster::QueryMeta meta;
    auto page = Page::of(query, {}, meta);
    ASSERT_TRUE(page);
    Keys taken;
    for (const char* id : {"a", "b", "c", "d"})
        if (page->accepts(nullptr, [&] { return std::string(id); })) taken.emplace_back(id);
    EXPECT_EQ(taken, (Keys{"a", "b"}));
    EXPECT_TRUE(page->full());
    EXPECT_EQ(meta.next_token(), "c");
}

// Compiling a filter or regular expression must not hold up the calling thread, which also serves other
// connections.
TEST(Page, ExpressionsAreNotCompiledOnTheCallingThread) {
    const auto server = testing::start();
    const auto responds_inline = [&]<class Request>(std::string_view method, const Request& request) {
        bool responded = false;
        server->port().call(
            ports::cluster_method(method), std::make_shared<Request>(request),
            [&](const auto&) { responded = true; }, nullptr);
        const bool at_once = responded;
        testing::run_until_idle();
        EXPECT_TRUE(responded);
        return at_once;
    };
    cluster::ListRequest list;
    EXPECT_TRUE(responds_inline("Job.List", list));
    list.mutable_query()->set_filter("ID matches a");
    EXPECT_FALSE(responds_inline("Job.List", list));

    cluster::JobRegisterRequest invalid;  // refused without waiting for the log
    invalid.mutable_job()->set_id("a");
    EXPECT_TRUE(responds_inline("Job.Register", invalid));
    invalid.mutable_job()->add_constraints()->set_operand("regexp");
    EXPECT_FALSE(responds_inline("Job.Register", invalid));
}

}  // namespace
}  // namespace drover::server
