// SPDX-License-Identifier: Apache-2.0
// Applies random commands, and checks that secondary indexes, reported changes and a restored snapshot agree
// with the tables. Shadow copies of the tables are maintained from the changes alone.
#include <google/protobuf/util/message_differencer.h>
#include <gtest/gtest.h>

#include "base/clock.h"
#include "model/feature_level.h"
#include "proto/raft/command.pb.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/fsm/snapshot.h"
#include "server-lite/testing/random_commands.h"

namespace drover::server {
namespace {

using google::protobuf::util::MessageDifferencer;

bool same(const google::protobuf::Message& a, const google::protobuf::Message& b) {
    return MessageDifferencer::Equals(a, b);
}
bool same(const AllocRecord& a, const AllocRecord& b) {
    return same(a.alloc.whole(), b.alloc.whole()) && same(*a.job, *b.job) && a.handed_over == b.handed_over;
}

// Checks that each secondary index matches the table. `seen` collects the indexed values across calls, to
// check that a value whose rows were all removed has no entries left.
template <class T>
void check_groups(const Rows<T>& rows, std::set<std::pair<size_t, std::string>>& seen) {
    std::map<std::pair<size_t, std::string>, std::vector<std::string>> expected;
    rows.each([&](std::string_view key, const RowPtr<T>& row) {
        EXPECT_EQ(T::key(*row), key);
        const auto groups = T::groups(*row);
        for (size_t i = 0; i < groups.size(); ++i) expected[{i, groups[i]}].emplace_back(key);
    });
    for (const auto& [group, keys] : expected) seen.insert(group);
    for (const auto& group : seen) {
        std::vector<std::string> keys;
        for (const auto& row : rows.in(static_cast<typename T::Group>(group.first), group.second))
            keys.push_back(T::key(*row));
        EXPECT_EQ(keys, expected[group]) << static_cast<int>(T::kId) << " by " << group.second;
    }
}

class TablesTest : public ::testing::Test {
 protected:
    TablesTest() {  // seeds `copies_` with the rows that a newly created State already has
        each_table([&]<class T>(T) {
            state_.of<T>().each([&](std::string_view key, const RowPtr<T>& row) {
                copies_[static_cast<size_t>(T::kId)][std::string(key)] = row;
            });
        });
    }

    void apply(cmd::Command command) {
        command.set_time(static_cast<int64_t>(state_.index) + 1);
        if (state_.index % 4 == 0) command.set_request_id(fmt::format("request{}", state_.index));
        Changes changes;
        const uint64_t index = state_.index + 1;
        (void)apply_command(state_, index, std::move(command), changes);
        for (const auto& change : changes) {
            EXPECT_EQ(change.index, index);
            visit(change, [&]<class T>(T, const auto* before, const auto* after) {
                auto& copy = copies_[static_cast<size_t>(T::kId)];
                const auto key = T::key(after ? *after : *before);
                const auto known = copy.find(key);
                EXPECT_EQ(known == copy.end() ? nullptr : known->second.get(), change.before.get())
                    << static_cast<int>(T::kId) << " " << key;
                if (after)
                    copy[key] = change.after;
                else
                    copy.erase(key);
                auto& most = most_[static_cast<size_t>(T::kId)];
                most = std::max(most, copy.size());
            });
        }
    }

    void check(const State& state) {
        each_table([&]<class T>(T) {
            const auto& copy = copies_[static_cast<size_t>(T::kId)];
            EXPECT_EQ(state.of<T>().size(), copy.size()) << static_cast<int>(T::kId);
            check_groups(state.of<T>(), seen_[static_cast<size_t>(T::kId)]);
        });
    }

    // Checks each namespace's stored quota usage against a scan of all allocations.
    static void check_quota_use(const State& state) {
        std::map<std::string, QuotaUse> found;
        state.allocs.each([&](std::string_view, const AllocPtr& record) {
            if (takes_quota(*record)) found[record->alloc->namespace_()].add(QuotaUse(*record->alloc));
        });
        for (const auto* ns : {"ns0", "ns1"}) {
            const auto& kept = state.quota_use_of(ns);
            EXPECT_EQ(kept.allocs, found[ns].allocs) << ns;
            EXPECT_EQ(kept.sum.cpu, found[ns].sum.cpu) << ns;
            EXPECT_EQ(kept.devices, found[ns].devices) << ns;
        }
    }

    // Checks each job summary's child counts against a scan of its children.
    static void check_children(const State& state) {
        state.summaries.each([&](std::string_view key, const SummaryPtr& summary) {
            std::map<std::string, int64_t> found;
            for (const auto& child : state.job_children(summary->namespace_(), summary->job_id()))
                ++found[child->status()];
            EXPECT_EQ(summary->children().pending(), found["pending"]) << key;
            EXPECT_EQ(summary->children().running(), found["running"]) << key;
            EXPECT_EQ(summary->children().dead(), found["dead"]) << key;
        });
    }

    // Checks each namespace's account against a scan of the allocations and of its jobs' accounts.
    static void check_accounts(const State& state) {
        for (const auto& total : state.usage_accounts.in(UsageAccounts::ByActivity, UsageAccounts::kTotals)) {
            int64_t milligpus = 0, millicores = 0, idle = 0;
            state.allocs.each([&](std::string_view, const AllocPtr& record) {
                EXPECT_EQ(record->rate.millicores > 0, holds_resources(*record));
                if (record->brief.ns != total->namespace_()) return;
                milligpus += record->rate.milligpus;
                millicores += record->rate.millicores;
            });
            state.usage_accounts.scan_prefix(UsageAccounts::key(*total),
                                             [&](std::string_view, const auto& job) {
                                                 idle += !job->job_id().empty() && job->millicores() == 0;
                                             });
            EXPECT_EQ(total->milligpus(), milligpus);
            EXPECT_EQ(total->millicores(), millicores);
            EXPECT_EQ(total->idle_jobs(), idle);
        }
    }

    State state_;
    std::array<std::map<std::string, std::shared_ptr<const void>>, kTables> copies_;
    std::array<std::set<std::pair<size_t, std::string>>, kTables> seen_;
    std::array<size_t, kTables> most_{};  // peak row count per table
};

TEST_F(TablesTest, IndexesChangesAndSnapshotsAgree) {
    RandomCommands commands(state_, [this](cmd::Command command) { apply(std::move(command)); });
    cmd::Command upgrade;
    upgrade.mutable_feature_level()->set_level(model::kFeatureLevel);
    for (int i = 0; i < 3'000; ++i) {
        if (i == 1'000) apply(upgrade);
        commands.step();
        if (i % 100 != 0) continue;
        check(state_);
        ASSERT_FALSE(HasFailure()) << "command " << i;
        std::vector<std::string> records;
        ASSERT_TRUE(write_state(state_, [&](std::string_view record) -> Status {
            records.emplace_back(record);
            return {};
        }));
        StateReader reader;
        for (const auto& bytes : records) ASSERT_TRUE(reader.add(ParsedRecord(bytes)));
        const auto restored = std::make_unique<State>(reader.take());
        check(*restored);
        check_quota_use(state_);
        check_children(state_);
        check_quota_use(*restored);
        check_accounts(*restored);
        EXPECT_EQ(restored->table_index, state_.table_index);
        each_table([&]<class T>(T) {
            state_.of<T>().each([&](std::string_view key, const RowPtr<T>& row) {
                const auto again = restored->of<T>().get(key);
                EXPECT_TRUE(again && same(*row, *again)) << static_cast<int>(T::kId) << " " << key;
            });
        });
        state_.usage.each([&](std::string_view node, const UsagePtr& usage) {
            EXPECT_EQ(restored->usage_of(node).ports, usage->ports) << node;
            EXPECT_EQ(restored->usage_of(node).allocs, usage->allocs) << node;
        });
    }
    each_table([&]<class T>(T) {  // the commands must have exercised every table
        if (T::kId != TableId::Config && T::kId != TableId::Autopilot && T::kId != TableId::AccessBootstrap) {
            EXPECT_GT(most_[static_cast<size_t>(T::kId)],
                      T::kId == TableId::ClusterCa || T::kId == TableId::Federation ? 0u : 1u)
                << static_cast<int>(T::kId);
        }
    });
}

}  // namespace
}  // namespace drover::server
