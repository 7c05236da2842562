// SPDX-License-Identifier: Apache-2.0
// Serves the service discovery endpoints of Consul's HTTP API from the catalog. Thread-safe. Must outlive the
// api::HttpServer that calls handle().
#pragma once
#include <functional>
#include <memory>
#include <string>

namespace drover::api {
class Exchange;
}

namespace drover::discovery {
class CatalogCache;
}

namespace drover::discovery::consul_api {

// The data for /v1/agent/self.
struct Self {
    std::string node_id;
    std::string node_name;
    std::string datacenter;
    std::string address;
    bool server = false;
};

class Api {
 public:
    Api(CatalogCache& cache, Self self) : cache_(cache), self_(std::move(self)) {}
    void handle(const std::shared_ptr<api::Exchange>& exchange);

 private:
    CatalogCache& cache_;
    const Self self_;
};

}  // namespace drover::discovery::consul_api
