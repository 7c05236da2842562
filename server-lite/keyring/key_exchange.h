// SPDX-License-Identifier: Apache-2.0
// KeyExchange: has the servers of a region share their root keys. The leader gives a new key to the others
// before anything is sealed by it; who lacks one, because it was away or is new, asks the others. Keys travel
// on the port of the cluster RPC and nowhere else: never in the log or in an event.
#pragma once
#include <atomic>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "ports/cluster_port.h"
#include "server-lite/state/change.h"

namespace drover::server {

struct Core;
class Keyring;

// Thread-safe.
class KeyExchange {
 public:
    explicit KeyExchange(Core& core) : core_(core) {}
    ~KeyExchange() { stop(); }

    enum class Quorum {
        Majority,  // of the voters: with Raft, the next leader or one of its electors has the key
        All,       // including stopped servers: with etcd, any single server may be the only one left
    };
    // Calls `done` when the quorum, counting this server, has the key on disk.
    void give(const std::string& key_id, Quorum quorum, std::function<void(Status)> done);
    // Adds to `into` those of the keys that the server at `address` has.
    void fetch(const std::string& address, const std::vector<std::string>& ids, Keyring& into,
               std::function<void(Status)> done);
    // Now and then: compares the keys that there should be with those that are here, and asks for what is
    // missing, one server at a time.
    void look();
    // Of the log's apply thread: a key that was removed goes from here too.
    void changed(const Changes& changes);
    void stop();  // nothing is asked or answered any more when it returns

 private:
    using Message = google::protobuf::Message;
    struct Gift;
    void give_to(const std::shared_ptr<Gift>& gift, const std::string& address, bool voter);
    void ask(const std::string& address, std::string_view method, std::shared_ptr<const Message> request,
             ports::ClusterPort::Done done);
    void fetched(const std::string& address, const std::vector<std::string>& ids, const Status& status);
    void learn_start_index();

    static constexpr uint64_t kUnknownIndex = UINT64_MAX;

    Core& core_;
    // The leader's last log index when this server first reached it. Entries up to it may be a replay.
    std::atomic<uint64_t> start_index_{kUnknownIndex};
    std::mutex mutex_;
    std::condition_variable none_open_;
    bool stopped_ = false, fetching_ = false;
    size_t next_ = 0;                           // of the others: whom to ask
    std::vector<std::function<void()>> again_;  // for the next look: servers that could not be reached
    std::map<std::string, int> asked_;          // for missing keys, how often in vain
    std::set<std::shared_ptr<ports::CancelToken>> open_;
};

}  // namespace drover::server
