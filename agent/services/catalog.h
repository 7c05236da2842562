// SPDX-License-Identifier: Apache-2.0
// Catalogue: where this node's services are made known to others. Registry is the one for the cluster's
// own table, ConsulCatalogue registers with a Consul agent. Which provider has which stands in
// services.cpp.
#pragma once
#include <functional>
#include <memory>
#include <string>

namespace drover::agent {

struct Check;
struct CheckResult;
struct ResolvedService;

// Any thread; nothing blocks. What was said is made true sooner or later, however long the other end is
// away.
class Catalog {
 public:
    virtual ~Catalog() = default;

    // New, or changed. `found` hears, on any thread, what the catalogue finds by the checks that it
    // runs.
    using Found = std::function<void(const CheckResult&)>;
    virtual void put(std::shared_ptr<const ResolvedService> service, Found found) = 0;
    // After put(): calls `done`, on any thread, once the service is registered or refused, and at once during
    // a known outage. It may never be called if the service is removed or an outage begins.
    virtual void confirm(const std::string& /*id*/, std::function<void()> done) { done(); }
    virtual void remove(const std::string& id) = 0;  // also what an earlier agent has put
    // While somebody has this, what an earlier agent has put stays, although this one has not named it:
    // it is not known yet whether its task still runs.
    virtual std::shared_ptr<void> hold() = 0;
    // Whether it runs this check itself; others are run here, and `put` tells what they say.
    virtual bool runs(const Check& check) const = 0;
};

}  // namespace drover::agent
