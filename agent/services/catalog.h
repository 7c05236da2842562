// SPDX-License-Identifier: Apache-2.0
// The interface for registering the node's services. Registry implements it for the built-in catalog, and
// ConsulCatalog for Consul. NodeServices maps providers to them.
#pragma once
#include <functional>
#include <memory>
#include <string>

namespace drover::agent {

struct Check;
struct CheckResult;
struct ResolvedService;

// Thread-safe and non-blocking. Changes are retried until they succeed.
class Catalog {
 public:
    virtual ~Catalog() = default;

    // Registers or updates a service. `found` receives, on any thread, the results of checks that the catalog
    // runs itself.
    using Found = std::function<void(const CheckResult&)>;
    virtual void put(std::shared_ptr<const ResolvedService> service, Found found) = 0;
    // Waits for a service that was passed to put(). Calls `done`, on any thread, once the service is
    // registered or refused, or immediately if the catalog is known to be unreachable. `done` may never be
    // called if the service is removed or an outage begins during the wait.
    virtual void confirm(const std::string& /*id*/, std::function<void()> done) { done(); }
    virtual void remove(const std::string& id) = 0;  // also works for services registered before a restart
    // While the returned handle exists, the catalog does not remove services that were registered before an
    // agent restart. This gives the agent time to recover their tasks.
    virtual std::shared_ptr<void> hold() = 0;
    // Whether the catalog runs the check itself. Otherwise the agent runs it and reports results through
    // put().
    virtual bool runs(const Check& check) const = 0;
};

}  // namespace drover::agent
