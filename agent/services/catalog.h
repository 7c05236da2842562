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
    // After put(): calls `done`, on any thread, once the service is registered or refused, and at once during
    // a known outage. It may never be called if the service is removed or an outage begins.
    virtual void confirm(const std::string& /*id*/, std::function<void()> done) { done(); }
    virtual void remove(const std::string& id) = 0;  // also works for services registered before a restart
    // Defers the cleanup of registrations from before an agent restart while the handle exists, because their
    // tasks may still be recovered.
    virtual std::shared_ptr<void> hold() = 0;
    // Whether the catalog runs the check itself. Otherwise the agent runs it and reports results through
    // put().
    virtual bool runs(const Check& check) const = 0;
};

}  // namespace drover::agent
