// SPDX-License-Identifier: Apache-2.0
// The reads of Consul's HTTP API that others use to find services, answered from the catalogue: an
// api::HttpServer gives every request to handle(). Thread-safe; must outlive the server.
#pragma once
#include <functional>
#include <memory>
#include <string>

namespace drover::api {
class Exchange;
}

namespace drover::discovery {
class Follower;
}

namespace drover::discovery::consul_api {

// What /v1/agent/self says.
struct Self {
    std::string node_id;
    std::string node_name;
    std::string datacenter;
    std::string address;
    bool server = false;
};

class Api {
 public:
    Api(Follower& follower, Self self) : follower_(follower), self_(std::move(self)) {}
    void handle(const std::shared_ptr<api::Exchange>& exchange);

 private:
    Follower& follower_;
    const Self self_;
};

}  // namespace drover::discovery::consul_api
