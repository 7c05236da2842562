// SPDX-License-Identifier: Apache-2.0
// The bridges and endpoints of all agents and drivers on the host, from which the firewall can be rebuilt.
// Like the kernel state that they describe, the files last until the next reboot.
#pragma once
#include <optional>
#include <set>

#include "net/directory_lock.h"
#include "net/endpoint.h"

namespace drover::net {

struct Attachment {
    Endpoint endpoint;
    Addresses addresses;
};

// The name of the host's end of an endpoint's veth pair.
std::string veth_name(const std::string& id);

// Holds a host-wide lock, which also serializes changes to the firewall.
class HostState {
 public:
    static Result<HostState> lock();
    // These two do not lock or create anything.
    static bool has_attachments();
    static bool has_admin_rules();
    int lock_fd() const { return lock_.fd(); }

    std::optional<Attachment> find(const std::string& id) const;
    Result<std::vector<Attachment>> attachments() const;
    // Returns the attachments that publish any of these host port numbers.
    Result<std::vector<Attachment>> publishers(const std::vector<PortMapping>& ports) const;
    Status add(const Attachment& attachment) const;
    Status remove(const std::string& id) const;
    Status remove_directory() const;  // the object must not be used afterwards

    // The bridges whose firewall rules have been installed.
    std::vector<Bridge> bridges() const;
    Status set_bridges(const std::vector<Bridge>& bridges) const;

    // The operator's firewall rules for one IP version, as last seen. Empty if there were none.
    Result<std::string> admin_rules(bool v6) const;
    Status set_admin_rules(bool v6, std::string_view rules) const;

 private:
    HostState(std::string dir, DirectoryLock held) : dir_(std::move(dir)), lock_(std::move(held)) {}
    Result<std::vector<Attachment>> load(const std::set<std::string>& suffixes) const;

    std::string dir_;
    DirectoryLock lock_;
};

}  // namespace drover::net
