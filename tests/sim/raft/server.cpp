// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/raft/server.h"

#include <algorithm>

namespace drover::sim {
namespace {

using server::raft::LogEntry;

constexpr size_t kChunkBytes = 16;

uint64_t mix(uint64_t sum, uint64_t value) {
    sum = (sum ^ value) * 0x9e3779b97f4a7c15;
    return sum ^ (sum >> 29);
}

}  // namespace

std::string Machine::save() const {
    return fmt::format("{:016x} {:016x} {:016x}", index, sum, mix(index, sum));
}

std::optional<Machine> Machine::load(const std::string& data) {
    Machine found;
    unsigned long long numbers[3] = {};
    if (data.size() != 50 ||
        std::sscanf(data.c_str(), "%llx %llx %llx", &numbers[0], &numbers[1], &numbers[2]) != 3)
        return std::nullopt;
    found.index = numbers[0];
    found.sum = numbers[1];
    return mix(found.index, found.sum) == numbers[2] ? std::optional(found) : std::nullopt;
}

void Server::start() {
    core_.emplace(options_, server::raft::Stored{disk.state, disk.snapshot, disk.entries});
    if (core_->log().last_index() < core_->log().first_index()) remove_entries(0);
    checked = {};
    machine_ = {};
    if (disk.snapshot.index > 0) machine_ = Machine::load(disk.snapshot_data).value();
    todo_.reset();
    next_ = Step::Ask;
}

void Server::crash(size_t parts) {
    if (writing()) write(parts);
    core_.reset();
    todo_.reset();
}

bool Server::replaces() const {
    if (!writing()) return false;
    return todo_->install || (todo_->chunk && todo_->chunk->last) ||
           (todo_->state && todo_->state->vote != disk.state.vote) ||
           (!todo_->entries.empty() && !disk.entries.empty() &&
            todo_->entries.front().index <= disk.entries.back().index);
}

// Favours the crashes most likely to expose bugs: during an overwrite, or when a vote could be cast twice.
uint32_t Server::crash_weight() const {
    if (replaces()) return 50;
    const bool elects = core().leader().empty() && !disk.state.vote.empty();
    return elects ? 10 : writing() ? 1 : 0;
}

bool Server::work() {
    switch (next_) {
        case Step::Ask:
            todo_ = core_->ready(flush);
            if (todo_->empty()) {
                todo_.reset();
                return false;
            }
            send_early();
            next_ = Step::Write;
            break;
        case Step::Write:
            write(SIZE_MAX);
            next_ = Step::Send;
            break;
        case Step::Send:
            for (auto& message : todo_->messages) observer_.sent(std::move(message));
            next_ = Step::Apply;
            break;
        case Step::Apply:
            apply();
            next_ = Step::Advance;
            break;
        case Step::Advance:
            advance();
            next_ = Step::Ask;
            break;
    }
    return true;
}

void Server::send_early() {
    for (auto& message : todo_->early_messages) {
        if (auto* chunk = std::get_if<server::raft::InstallSnapshot>(&message.body)) {
            DROVER_ASSERT(chunk->snapshot.index == disk.snapshot.index);
            chunk->data =
                disk.snapshot_data.substr(std::min(chunk->offset, disk.snapshot_data.size()), kChunkBytes);
            chunk->last = chunk->offset + chunk->data.size() >= disk.snapshot_data.size();
        }
        observer_.sent(std::move(message));
    }
}

size_t Server::write(size_t parts) {
    size_t done = 0;
    auto part = [&](auto&& action) {
        if (done < parts) {
            ++done;
            action();
        }
    };
    if (todo_->install) {
        part([&] {
            disk.snapshot = *todo_->install;
            disk.snapshot_data = disk.incoming;
        });
        part([&] { remove_entries(0); });
    }
    if (todo_->state) part([&] { disk.state = *todo_->state; });
    if (!todo_->entries.empty()) part([&] { remove_entries(todo_->entries.front().index); });
    for (const auto& entry : todo_->entries)
        part([&] {
            const uint64_t prev_term = disk.entries.empty() ? 0 : disk.entries.back().term;
            DROVER_ASSERT(disk.entries.empty() || disk.entries.back().index + 1 == entry.index);
            observer_.stored(entry, prev_term);
            disk.entries.push_back(entry);
        });
    if (todo_->chunk)
        part([&] {
            disk.incoming.resize(todo_->chunk->offset);
            disk.incoming += todo_->chunk->data;
        });
    return done;
}

void Server::remove_entries(uint64_t from) {
    for (; !disk.entries.empty() && disk.entries.back().index >= from; disk.entries.pop_back())
        if (disk.entries.back().index > disk.snapshot.index) observer_.removed(id(), disk.entries.back());
}

void Server::apply() {
    if (todo_->install) {
        ++installed;
        machine_ = Machine::load(disk.snapshot_data).value();
        DROVER_ASSERT(machine_.index == todo_->install->index);
        observer_.applied(id(), machine_);
    }
    for (const auto& entry : todo_->committed) {
        DROVER_ASSERT(entry.index == machine_.index + 1 && entry.index <= disk.entries.back().index);
        machine_.index = entry.index;
        machine_.sum = mix(machine_.sum, entry.term);
        if (entry.command)
            for (const char c : *entry.command) machine_.sum = mix(machine_.sum, static_cast<uint8_t>(c));
        observer_.applied(id(), machine_);
    }
    for (const auto& answer : todo_->reads) observer_.answered(id(), answer);
}

void Server::advance() {
    if (todo_->chunk && todo_->chunk->last && !Machine::load(disk.incoming))
        core_->reject_snapshot();
    else
        core_->advance();
    todo_.reset();
}

void Server::take_snapshot() {
    if (todo_ || core_->sends_snapshot()) return;
    const auto snapshot = core_->snapshot_at(machine_.index);
    if (!snapshot) return;
    disk.snapshot = *snapshot;
    disk.snapshot_data = machine_.save();
    core_->compact(disk.snapshot);
    std::erase_if(disk.entries,
                  [&](const LogEntry& entry) { return entry.index < core_->log().first_index(); });
}

}  // namespace drover::sim
