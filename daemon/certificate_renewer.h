// SPDX-License-Identifier: Apache-2.0
// Keeps the certificate and trust bundle of an enrolled agent current. It works on its own thread, so the
// agent starts and recovers its tasks even if the certificate has expired and no server is reachable.
#pragma once
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>

#include "daemon/enrollment.h"

namespace drover::server {
struct ServerOptions;
}

namespace drover::daemon {

class CertificateRenewer {
 public:
    struct Options {
        agentconfig::AgentConfig config;
        std::shared_ptr<const tls::Identity> identity;
        std::function<Status()> reload;                       // loads the stored files into `identity`
        std::shared_ptr<const server::ServerOptions> server;  // null unless the agent runs a server
    };

    // Renews at once, because the CA or the agent's addresses may have changed while it was down.
    explicit CertificateRenewer(Options options);
    ~CertificateRenewer();  // cancels a request in progress

 private:
    void run();
    Status renew();
    Status sign_locally();
    Status install(const IssuedCredentials& credentials);
    std::vector<std::string> server_addresses() const;
    int64_t remaining_ns() const;  // negative if the certificate has expired
    bool sleep(int64_t ns);        // returns false if the renewer is stopping

    const Options options_;
    http::Canceller canceller_;
    std::mutex mutex_;
    std::condition_variable stopping_;
    std::thread thread_;  // last, since it uses the other members
};

}  // namespace drover::daemon
