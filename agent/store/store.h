// SPDX-License-Identifier: Apache-2.0
// The client's local state: one SQLite file (<data_dir>/client/state.db, WAL) with versioned protobuf
// records. One writer thread commits whatever has been queued meanwhile as one transaction, so a hundred
// tasks that start together cost a few fsyncs. Used by the runners; it must never change or interpret what it
// keeps.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::client {
class AllocRecord;
class TaskRecord;
}  // namespace drover::client

namespace drover::agent {

// Fsync of each commit. Process is enough against a kill of the agent (what `-dev` uses), Power also against
// a crash of the machine.
enum class Durability { Process, Power };

class Store {
 public:
    struct StoredAlloc {
        std::shared_ptr<client::AllocRecord> alloc;
        std::map<std::string, std::shared_ptr<client::TaskRecord>> tasks;  // by task name
    };
    struct Contents {
        std::map<std::string, StoredAlloc> allocs;  // by id
        // Not empty: the file that was there could not be used; it is kept under another name, and this says
        // why.
        std::string set_aside;
    };

    // Opens or makes the file and reads all of it. A corrupt file, or one of a newer agent, is renamed to
    // "<path>.corrupt-<unix seconds>" or "<path>.newer-<unix seconds>" and a new one is begun: never an error
    // here. Errors: the directory cannot be written.
    static Result<std::unique_ptr<Store>> open(const std::string& path, Durability durability);
    // Reads the file without changing it, even while an agent has it open.
    static Result<Contents> read(const std::string& path);
    ~Store();  // commits what is queued

    // The contents at open(); moved out.
    Contents take_contents();
    std::vector<std::string> take_device_claims();  // the same for the serialized device claims

    // Queues a write. `done` runs on the writer's thread after the commit and must only post. While the disk
    // refuses, writes wait and are tried again, and one log line says so; nothing is dropped. If it is broken
    // rather than full, `done` runs without the commit: see fault().
    using Done = std::function<void()>;
    // `record` without its `alloc`, which is given beside it so that nobody has to copy it: it holds a whole job.
    void put_alloc(const client::AllocRecord& record, const model::Allocation& alloc, Done done = nullptr);
    void put_task(const std::string& alloc_id, const std::string& task, const client::TaskRecord& record);
    void put_task(const std::string& alloc_id, const std::string& task, std::string serialized, Done done);
    void erase_alloc(const std::string& alloc_id, Done done = nullptr);  // with its tasks
    // A device claim is not erased with its allocation. `name` is unique within that.
    void put_device_claim(const std::string& alloc_id, const std::string& name, std::string serialized,
                          Done done);
    void erase_device_claim(const std::string& alloc_id, const std::string& name);

    // Returns why the disk is broken, or "" once all writes are committed again. Meanwhile tasks may end, but
    // none may start, because its intent would not survive a reboot.
    std::string fault() const;
    // `changed` runs on the writer's thread when fault() has changed, and must only post.
    void on_fault(std::function<void()> changed);

    // Blocks until everything queued before is committed, at most `timeout_ns`; DeadlineExceeded otherwise.
    Status flush(int64_t timeout_ns);

 private:
    class Impl;
    explicit Store(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::agent
