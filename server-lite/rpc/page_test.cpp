// SPDX-License-Identifier: Apache-2.0
// Tests pagination, ordering and early termination of list queries.
#include "server-lite/rpc/page.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "server-lite/rpc/ordered_list.h"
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
    EXPECT_EQ(by_key("n49", "", true, 2), (Keys{"n499", "n498"}));
    EXPECT_EQ(by_key("n49", "n7", true, 100).size(), 10u);
    EXPECT_EQ(by_key("n49", "n3", true, 100), Keys{});
    EXPECT_EQ(by_key("", "", true, 2000).size(), 1000u);
    EXPECT_EQ(by_key("x", "", false, 100), Keys{});
}

// Evaluations in three interleaved namespaces, of which several share each create index.
Rows<Evals> interleaved_evals() {
    Rows<Evals> rows;
    for (size_t i = 0; i < 1000; ++i) {
        auto eval = std::make_shared<model::Evaluation>();
        eval->set_id(fmt::format("n{:03}", i));
        eval->set_namespace_(std::array{"a", "a-b", "c"}[i % 3]);
        eval->set_create_index((1000 - i) / 7 * 100);
        rows.put(eval);
    }
    return rows;
}

// Returns the page tokens of all rows, read in pages of five.
Keys read_in_pages(const Rows<Evals>& rows, const Keys& namespaces, cluster::QueryOptions query) {
    Keys seen;
    do {
        std::string next;
        const size_t end = seen.size() + 5;
        EXPECT_TRUE(each_by_creation(rows, namespaces, query, [&](const ListPosition& at, const EvalPtr&) {
            EXPECT_EQ(next, "") << "iterated beyond the page";
            (seen.size() < end ? seen.emplace_back() : next) = at.token();
            return next.empty();
        }));
        query.set_next_token(next);
    } while (!query.next_token().empty() && seen.size() <= rows.size());
    return seen;
}

TEST(Page, ListsInCreationOrderAcrossNamespaces) {
    const auto rows = interleaved_evals();
    const auto all = partitions_of(rows.index(Evals::ByCreation));
    ASSERT_EQ(all, (Keys{"a", "a-b", "c"}));
    const auto check = [&](const Keys& namespaces, const std::string& prefix) {
        std::set<std::string> expected;
        rows.scan_prefix(prefix, [&](std::string_view id, const EvalPtr& eval) {
            if (std::ranges::count(namespaces, eval->namespace_()) > 0)
                expected.insert(ListPosition{eval->create_index(), id}.token());
        });
        cluster::QueryOptions query;
        query.set_prefix(prefix);
        EXPECT_EQ(read_in_pages(rows, namespaces, query), Keys(expected.begin(), expected.end()));
        query.set_reverse(true);
        EXPECT_EQ(read_in_pages(rows, namespaces, query), Keys(expected.rbegin(), expected.rend()));
    };
    check(all, "");
    check(all, "n4");
    check({"a"}, "");
    check({"c", "empty", "a-b"}, "");
}

TEST(Page, ParsesTokens) {
    EXPECT_EQ(ListPosition::parse("500.n5").value(),
              (ListPosition{500, "n5"}));  // Nomad does not pad the index
    EXPECT_FALSE(ListPosition::parse("nonsense"));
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
