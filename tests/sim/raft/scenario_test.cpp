// SPDX-License-Identifier: Apache-2.0
// Runs the scenarios in tests/golden/raft/*.txt, which reproduce bugs of other Raft implementations. Each
// line is one event, after which messages are delivered until the cluster is idle. Invariants are checked at
// every step.
//
// clang-format off
// Syntax:
//   cluster a b c-             bootstraps these servers; "-" marks a learner
//   spare d                    adds a server with empty storage
//   elect b                    all servers time out on the leader, and b campaigns first
//   impatient b                only b times out
//   a waits                    time passes for a only
//   a writes x y               proposes commands at a
//   a reads                    prints whether a linearizable read succeeds
//   a sets a b c-              proposes a configuration
//   a hands over to b          transfers leadership
//   a snapshots, a starts, a crashes [after 2 parts of a write]
//   a stalls                   its disk blocks; "a goes on" completes one write, "a syncs" unblocks it
//   cut a b | c                partitions the groups; "cut a > b" blocks one direction; "heal" ends both
//   only up to x               drops the entries after command x from messages
//   hold [snapshots|entries]   delays messages; "hold nothing" delays no further ones
//   deliver [twice|backwards]  delivers the delayed messages; "lose" drops them
//   show                       prints each log: "." starts a term, {} are members, "|" is the commit index
//   committed                  prints each server's role and committed commands
// clang-format on
// Cases named "both" are also run on etcd's Raft library by etcd/main.go, and must give the same output
// there.
#include <gtest/gtest.h>

#include "base/strings.h"
#include "tests/sim/raft/cluster.h"
#include "tests/support/golden.h"

namespace drover::sim {
namespace {

using server::raft::AppendEntries;
using server::raft::InstallSnapshot;
using server::raft::LogEntry;
using server::raft::Message;
using server::raft::Role;
using server::raft::ServerId;
using Words = std::vector<std::string>;

class Scenario {
 public:
    Scenario() : cluster_([this](Message m) { wire_.push_back(std::move(m)); }) {}

    std::string play(const std::string& script) {
        for (const auto& line : split(script, '\n')) {
            if (line.empty()) continue;
            const auto words = split(line, ' ');
            if (!run_command(words)) output_ += fmt::format("'{}' is not a scenario command\n", line);
            flow();
        }
        return output_;
    }

 private:
    bool run_command(const Words& words) {
        const auto& first = words[0];
        const Words rest(words.begin() + 1, words.end());
        if (first == "cluster" || first == "spare") return bootstrap(rest, first == "cluster"), true;
        if (first == "elect" || first == "impatient") return elect(rest.at(0), first == "elect"), true;
        if (first == "cut") return cut(rest), true;
        if (first == "heal") return cluster_.cut.clear(), last_.clear(), true;
        if (first == "only") return last_ = rest.at(2), true;
        if (first == "hold") return held_ = rest.empty() ? "all" : rest[0], true;
        if (first == "deliver") return deliver(rest.empty() ? "" : rest[0]), true;
        if (first == "lose") return held_.clear(), late_.clear(), true;
        if (first == "show" || first == "committed") return show(first == "show"), true;
        if (!cluster_.servers().contains(first) || rest.empty()) return false;
        return run_server_command(cluster_.at(first), rest[0], Words(rest.begin() + 1, rest.end()));
    }

    bool run_server_command(Server& server, const std::string& what, const Words& rest) {
        if (what == "crashes") {
            cluster_.crash(server, rest.empty() ? 0 : std::stoul(rest.at(1)));
            return true;
        }
        if (what == "starts") return stalled_.erase(server.id()), server.start(), true;
        if (what == "stalls") return stalled_.insert(server.id()), true;
        if (what == "syncs") return stalled_.erase(server.id()), true;
        if (what == "snapshots") return server.take_snapshot(), true;
        if (what == "goes") {
            // Finish the current write and its follow-up steps, but stop before the next write.
            do server.work();
            while (!server.writing() && server.work());
            return true;
        }
        auto& core = server.core();
        if (what == "waits") {
            for (int i = 0; i < 20; ++i) {
                core.tick();
                flow();
            }
        } else if (what == "writes") {
            for (const auto& command : rest) print_error(core.propose(command));
        } else if (what == "reads") {
            const auto answered = cluster_.reads_answered();
            cluster_.read(server);
            flow();
            output_ += cluster_.reads_answered() > answered ? "yes\n" : "no\n";
        } else if (what == "sets") {
            print_error(core.change_members(members(rest)));
        } else if (what == "hands") {
            if (auto status = core.transfer(rest.at(2)); !status) output_ += status.error().message() + "\n";
        } else {
            return false;
        }
        return true;
    }

    void print_error(const Result<uint64_t>& result) {
        if (!result) output_ += result.error().message() + "\n";
    }

    static std::vector<server::raft::Peer> members(const Words& names) {
        std::vector<server::raft::Peer> found;
        for (const auto& name : names) found.push_back({name.substr(0, 1), "", name.size() == 1});
        return found;
    }

    void bootstrap(const Words& names, bool with_log) {
        for (const auto& member : members(names)) {
            server::raft::Options options;
            options.id = member.id;
            options.random = [](uint32_t) { return 100'000; };  // no spontaneous elections
            options.message_bytes_max = 150;                    // room for two log entries
            options.trailing_entries = 0;
            auto& server = cluster_.add(std::move(options));
            if (with_log) {
                server.disk.entries = {server::raft::RaftCore::first_entry(members(names))};
                server.disk.state.term = 1;
            }
            server.start();
        }
    }

    void elect(const ServerId& id, bool others_too) {
        for (auto& [name, server] : cluster_.servers())
            for (int i = 0; others_too && i < 10 && server->up() && name != id; ++i)
                if (server->core().role() != Role::Leader) server->core().tick();
        for (int i = 0; i < 100'010; ++i) cluster_.at(id).core().tick();
    }

    void cut(const Words& words) {
        const bool one_way = words.size() == 3 && words[1] == ">";
        std::map<ServerId, int> group;
        int number = 0;
        for (const auto& word : words)
            if (word == "|" || word == ">")
                ++number;
            else
                group[word] = number;
        for (const auto& [from, mine] : group)
            for (const auto& [to, other] : group)
                if (one_way ? mine < other : mine != other) cluster_.cut.insert({from, to});
    }

    bool is_held(const Message& message) const {
        return held_ == "all" ||
               (held_ == "snapshots" && std::holds_alternative<InstallSnapshot>(message.body)) ||
               (held_ == "entries" && std::holds_alternative<AppendEntries>(message.body));
    }

    void flow() {
        for (bool moved = true; moved;) {
            moved = false;
            for (auto& [id, server] : cluster_.servers())
                while (server->up() && !(stalled_.contains(id) && server->writing()) && server->work()) {
                    cluster_.check(*server);
                    moved = true;
                }
            for (auto messages = std::exchange(wire_, {}); auto& message : messages) {
                moved = true;
                if (is_held(message))
                    late_.push_back(std::move(message));
                else
                    receive(std::move(message));
            }
        }
    }

    void receive(Message message) {
        auto* append = std::get_if<AppendEntries>(&message.body);
        if (append && !last_.empty())
            for (size_t i = 0; i < append->entries.size(); ++i) {
                const auto& entry = append->entries[i];
                const bool after = entry.index > limit();
                if (after) append->entries.resize(i);
            }
        cluster_.receive(std::move(message));
    }

    // Returns the log index of the command named by the step `only up to`, or UINT64_MAX if no log has it.
    uint64_t limit() {
        for (auto& [id, server] : cluster_.servers())
            for (const auto& entry : server->disk.entries)
                if (entry.command && *entry.command == last_) return entry.index;
        return UINT64_MAX;
    }

    void deliver(const std::string& how) {
        held_.clear();
        auto messages = std::exchange(late_, {});
        if (how == "backwards") std::reverse(messages.begin(), messages.end());
        for (int times = how == "twice" ? 2 : 1; times > 0; --times)
            for (const auto& message : messages) receive(message);
    }

    void show(bool everything) {
        for (auto& [id, server] : cluster_.servers()) {
            output_ += id;
            if (!server->up()) {
                output_ += " is down\n";
                continue;
            }
            const auto& core = server->core();
            const auto& log = core.log();
            output_ += core.role() == Role::Leader ? " leads  " : " follows";
            if (everything) output_ += fmt::format(" term {}", core.term());
            output_ += ":";
            if (everything && log.first_index() > 1)
                output_ += fmt::format(" snapshot {}", names(log.members_at(0)));
            if (everything && core.commit() < log.first_index()) output_ += " |";
            for (uint64_t index = log.first_index(); index <= log.last_index(); ++index) {
                const auto& entry = log.at(index);
                if (entry.command)
                    output_ += everything || index <= core.commit() ? " " + *entry.command : "";
                else if (everything)
                    output_ += entry.kind == LogEntry::Kind::Noop ? " ." : " " + names(entry.members);
                if (everything && index == core.commit()) output_ += " |";
            }
            output_ += "\n";
        }
    }

    static std::string names(const std::vector<server::raft::Peer>& members) {
        return "{" + sim::names(members) + "}";
    }

    std::string output_;
    std::deque<Message> wire_;
    std::vector<Message> late_;
    std::string held_, last_;
    std::set<ServerId> stalled_;
    Cluster cluster_;
};

TEST(RaftScenarios, MatchTheGoldenFiles) {
    testing::run_golden_files("tests/golden/raft", [](const testing::GoldenCase& scenario) {
        try {
            return Scenario().play(scenario.input);
        } catch (const std::exception& broken) {
            return fmt::format("broken: {}\n", broken.what());
        }
    });
}

}  // namespace
}  // namespace drover::sim
