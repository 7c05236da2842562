// SPDX-License-Identifier: Apache-2.0
// Distributes root keys among a region's servers. The leader pushes a new key before encrypting anything with
// it; a server that is new or was unreachable fetches missing keys from its peers. Keys are sent only over
// the cluster RPC, never in the log or in events.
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
#include "server-lite/log/consensus.h"
#include "server-lite/state/change.h"

namespace drover::server {

class Replica;
class Keyring;
struct State;

// Fails if a stopped server blocks the rotation of the root key, which only happens with etcd.
Status check_no_server_stopped(const State& current, const std::vector<raft::Peer>& running);

// Thread-safe.
class KeyExchange {
 public:
    KeyExchange(const Replica& replica, Keyring& keyring) : replica_(replica), keyring_(keyring) {}
    ~KeyExchange() { stop(); }

    enum class Quorum {
        // A majority of the voters. Used with Raft, where it includes the next leader or a server that voted
        // for that leader.
        Majority,
        // Every server, including stopped ones. Used with etcd, where the cluster can continue with any
        // single server.
        All,
    };
    // Sends the key to the other servers. Calls `done` once enough servers for `quorum`, including this one,
    // have the key on disk.
    void distribute(const std::string& key_id, Quorum quorum, std::function<void(Status)> done);
    // Fetches the keys `ids` from the server at `address`, and adds those that it has to `into`.
    void fetch(const std::string& address, const std::vector<std::string>& ids, Keyring& into,
               std::function<void(Status)> done);
    // Retries failed pushes, and requests missing keys from one peer. Called periodically.
    void sync(bool is_leader);
    // Deletes the local files of keys that were removed from the state. Called on the apply thread.
    void changed(const Changes& changes);
    void stop();  // cancels all RPCs and waits for their callbacks

 private:
    using Message = google::protobuf::Message;
    struct Push;
    void push_to(const std::shared_ptr<Push>& push, const std::string& address, bool voter);
    void call_peer(const std::string& address, std::string_view method,
                   std::shared_ptr<const Message> request, ports::ClusterPort::Done done);
    void on_fetched(const std::string& address, const std::vector<std::string>& ids, const Status& status);
    void learn_start_index();

    static constexpr uint64_t kUnknownIndex = UINT64_MAX;

    const Replica& replica_;
    Keyring& keyring_;
    // The leader's last log index when this server first contacted the leader. Entries up to this index may
    // be old ones replayed at startup.
    std::atomic<uint64_t> start_index_{kUnknownIndex};
    std::mutex mutex_;
    std::condition_variable idle_;
    bool stopped_ = false, fetching_ = false;
    size_t next_peer_ = 0;                        // round-robin index of the peer to fetch from
    std::vector<std::function<void()>> retries_;  // pushes to retry at the next sync()
    std::map<std::string, int> failed_fetches_;   // failed fetches per missing key
    std::set<std::shared_ptr<ports::CancelToken>> in_flight_;
};

}  // namespace drover::server
