// SPDX-License-Identifier: Apache-2.0
// A simulated server: the real consensus core between a disk, a state machine and a network that are values.
// It goes through the engine's loop one step at a time, so that a crash fits between any two.
#pragma once
#include <array>
#include <optional>
#include <string>
#include <vector>

#include "server-lite/log/raft/core.h"

namespace drover::sim {

// What a crash leaves.
struct Disk {
    server::raft::HardState state;
    server::raft::SnapshotMeta snapshot;
    std::string snapshot_data;
    std::string incoming;
    std::vector<server::raft::LogEntry> entries;
};

// All that was applied, as a number: two servers that applied the same have the same one.
struct Machine {
    uint64_t index = 0;
    uint64_t sum = 0;
    std::string save() const;
    static std::optional<Machine> load(const std::string& data);  // empty: damaged
};

class Observer {
 public:
    virtual ~Observer() = default;
    virtual void sent(server::raft::Message message) = 0;
    virtual void stored(const server::raft::LogEntry& entry, uint64_t prev_term) = 0;
    // From a disk, and no snapshot there has it.
    virtual void removed(const server::raft::ServerId& id, const server::raft::LogEntry& entry) = 0;
    virtual void applied(const server::raft::ServerId& id, const Machine& machine) = 0;
    virtual void answered(const server::raft::ServerId& id, const server::raft::ReadAnswer& answer) = 0;
};

class Server {
 public:
    Server(server::raft::Options options, Observer& observer)
        : options_(std::move(options)), observer_(observer) {
        options_.nonce = [this] { return ++nonces_; };
    }

    void start();
    // Everything in memory is gone. Of a write that is under way the first `parts` parts are on the disk.
    void crash(size_t parts = 0);
    bool up() const { return core_.has_value(); }
    bool writing() const { return next_ == Step::Write && todo_; }
    bool replaces() const;    // what is being written takes the place of something
    uint32_t danger() const;  // the relative chance of a crash now

    // One step of the loop; false when there is nothing to do.
    bool work();
    void work_all() {
        while (work()) {
        }
    }
    void take_snapshot();

    const server::raft::ServerId& id() const { return options_.id; }
    server::raft::Core& core() { return *core_; }
    const server::raft::Core& core() const { return *core_; }
    const Machine& machine() const { return machine_; }
    Disk disk;
    std::vector<Disk> former_disks;     // as they were before each rollback
    uint64_t shown = 0;                 // the highest index that it has ever applied
    bool news = true;                   // what its core is asked with
    uint64_t installed = 0;             // snapshots of leaders
    std::array<uint64_t, 7> checked{};  // how Cluster saw it last

 private:
    enum class Step { Ask, Write, Send, Apply, Advance };
    void send_at_once();
    size_t write(size_t parts);
    void remove_entries(uint64_t from);
    void apply();
    void advance();

    server::raft::Options options_;
    Observer& observer_;
    std::optional<server::raft::Core> core_;
    std::optional<server::raft::Ready> todo_;
    Step next_ = Step::Ask;
    Machine machine_;
    uint64_t nonces_ = 0;
};

}  // namespace drover::sim
