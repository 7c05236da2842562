// SPDX-License-Identifier: Apache-2.0
// A simulated server: the real Raft core with an in-memory disk, state machine and network. It runs the
// engine's loop one step at a time, so that it can crash between any two steps.
#pragma once
#include <array>
#include <optional>
#include <string>
#include <vector>

#include "server-lite/log/raft/core.h"

namespace drover::sim {

// The data that survives a crash.
struct Disk {
    server::raft::HardState state;
    server::raft::SnapshotMeta snapshot;
    std::string snapshot_data;
    std::string incoming;
    std::vector<server::raft::LogEntry> entries;
};

// A state machine whose state is a hash of all applied entries.
struct Machine {
    uint64_t index = 0;
    uint64_t sum = 0;
    std::string save() const;
    static std::optional<Machine> load(const std::string& data);  // empty if the data is damaged
};

class Observer {
 public:
    virtual ~Observer() = default;
    virtual void sent(server::raft::Message message) = 0;
    virtual void stored(const server::raft::LogEntry& entry, uint64_t prev_term) = 0;
    // Called when server `id` removes a log entry from its disk without having a snapshot that covers it.
    virtual void removed(const server::raft::ServerId& id, const server::raft::LogEntry& entry) = 0;
    virtual void applied(const server::raft::ServerId& id, const Machine& machine) = 0;
    virtual void answered(const server::raft::ServerId& id, const server::raft::ReadResult& answer) = 0;
};

class Server {
 public:
    Server(server::raft::Options options, Observer& observer)
        : options_(std::move(options)), observer_(observer) {
        options_.nonce = [this] { return ++nonces_; };
    }

    void start();
    // Discards all in-memory state. The first `parts` parts of a write in progress reach the disk.
    void crash(size_t parts = 0);
    bool up() const { return core_.has_value(); }
    bool writing() const { return next_ == Step::Write && todo_; }
    bool replaces() const;          // whether the write in progress overwrites stored data
    uint32_t crash_weight() const;  // how likely the simulation is to crash this server now, as a weight

    // Runs one step of the server's Raft loop. Returns false if there is nothing to do.
    bool work();
    void work_all() {
        while (work()) {
        }
    }
    void take_snapshot();

    const server::raft::ServerId& id() const { return options_.id; }
    server::raft::RaftCore& core() { return *core_; }
    const server::raft::RaftCore& core() const { return *core_; }
    const Machine& machine() const { return machine_; }
    Disk disk;
    std::vector<Disk> former_disks;  // what the disk held before each rollback to an older copy
    uint64_t max_applied = 0;        // the highest index that this server has ever applied
    bool flush = true;               // passed to RaftCore::ready(); false batches messages
    uint64_t installed = 0;          // number of snapshots received from leaders
    // A summary of this server's state at the last Cluster::check(), which uses it to detect changes.
    std::array<uint64_t, 7> checked{};

 private:
    enum class Step { Ask, Write, Send, Apply, Advance };
    void send_early();
    size_t write(size_t parts);
    void remove_entries(uint64_t from);
    void apply();
    void advance();

    server::raft::Options options_;
    Observer& observer_;
    std::optional<server::raft::RaftCore> core_;
    std::optional<server::raft::Ready> todo_;
    Step next_ = Step::Ask;
    Machine machine_;
    uint64_t nonces_ = 0;
};

}  // namespace drover::sim
