// SPDX-License-Identifier: Apache-2.0
// AllocNetworks: the network of each allocation whose group asks for mode bridge, none or cni/NAME.
//
//   set_up:  record (intent, durable) -> namespace -> net::attach or CNI ADD -> record (ready, durable)
//   remove:  net::detach or CNI DEL -> namespace -> record
//
// Everything can be done again; the record holds the configuration that was used and the result, so that what
// was made is removed as it was made also by an agent with another configuration. A record of another boot,
// or one that is not ready, is removed and made anew. Blocking (a plugin may take half a minute, so
// there are threads of their own for it: post()); from any thread, for one allocation by one at a time.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/network/cni.h"
#include "base/fd.h"
#include "base/result.h"
#include "drover/types.h"

namespace boost::asio {
class io_context;
class thread_pool;
}  // namespace boost::asio
namespace drover::agentconfig {
class Client;
}
namespace drover::model {
class AllocNetworkStatus;
class Allocation;
class TaskGroup;
}  // namespace drover::model

namespace drover::agent {

// What tasks and servers are told.
struct AllocNetwork {
    sdk::NetworkIsolation isolation;
    cni::Address address;
    // For the driver that made the namespace, and only then.
    std::string driver;

    void to_status(model::AllocNetworkStatus& out) const;
};

// A network that Nomad created for a running allocation.
struct AdoptedNetwork {
    sdk::NetworkIsolation isolation;
    std::string driver;                 // the driver that owns the namespace, if any
    std::optional<cni::Config> config;  // none in mode "none"
    std::map<std::string, std::string> args;
    cni::Json result;
    std::string result_file;  // Nomad's copy of the result, which is removed with the network
};

// The mode that needs a namespace; empty: the host's network, or the driver's own affair.
std::string isolated_mode(const model::TaskGroup& group);

class AllocNetworks {
 public:
    // Keeps the reference. Its own files are in <state_dir>/netns.
    AllocNetworks(const agentconfig::Client& client, std::string boot_id);
    ~AllocNetworks();
    void post(std::function<void()> work) const;
    void join();  // waits for what was posted; nothing more is done
    // Repairs the bridge's rules and links, and calls `repaired` with the result: now, and periodically until
    // `io` stops.
    void watch_firewall(boost::asio::io_context& io,
                        const std::function<void(const Status&)>& repaired) const;

    // The namespace of the allocation if it is ready and still there: nothing is touched.
    std::optional<AllocNetwork> find(const std::string& alloc_id) const;
    bool known(const std::string& alloc_id) const;  // a record exists, ready or not
    // Names of the allocations with records.
    std::vector<std::string> all() const;
    // Of a record of a driver's making: which one, and what it said. For DestroyNetwork.
    std::optional<AllocNetwork> made_by_driver(const std::string& alloc_id) const;

    // Records an existing network as ready, without touching it.
    Status adopt(const model::Allocation& alloc, const AdoptedNetwork& network) const;
    bool is_adopted(const std::string& alloc_id) const;
    // The durable intent; before anything is made, also by a driver.
    Status intend(const model::Allocation& alloc, const std::string& driver) const;
    // After intend(). `made`: what the driver's CreateNetwork answered; none: the namespace is made here.
    Result<AllocNetwork> set_up(const model::Allocation& alloc,
                                std::optional<sdk::NetworkIsolation> made) const;
    // The first half of remove(), while the namespace is there. For one that a driver destroys next.
    Status detach(const std::string& alloc_id) const;
    // Again is fine; without a record it is a success. A driver's own namespace must be destroyed by it
    // before.
    Status remove(const std::string& alloc_id) const;

 private:
    struct Record;
    // A plugin inherits the descriptor, so that it holds the lock when this agent is killed meanwhile. Given back
    // explicitly: what a plugin leaves running has the descriptor too.
    struct Lock {
        explicit Lock(UniqueFd locked) : file(std::move(locked)) {}
        Lock(Lock&&) = default;
        ~Lock();
        UniqueFd file;
    };
    std::string record_path(const std::string& alloc_id) const;
    std::string netns_path(const std::string& alloc_id) const;
    std::string lock_path(const std::string& alloc_id) const;
    Result<Lock> lock(const std::string& alloc_id) const;
    Result<Record> read(const std::string& alloc_id) const;
    Status write(const std::string& alloc_id, const Record& record) const;
    Status check_ports_free(const model::Allocation& alloc) const;
    bool forwards(int64_t port) const;  // for any allocation of this agent
    Result<std::optional<cni::Config>> config_for(const std::string& mode) const;

    const agentconfig::Client& client_;
    const std::string state_dir_, boot_id_;
    const cni::Runner runner_;
    const std::unique_ptr<boost::asio::thread_pool> pool_;
};

}  // namespace drover::agent
