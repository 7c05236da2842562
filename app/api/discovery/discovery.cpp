// SPDX-License-Identifier: Apache-2.0
#include "api/discovery/discovery.h"

#include <random>
#include <thread>

#include "api/discovery/catalog_cache.h"
#include "api/discovery/dns/resolve.h"
#include "api/discovery/dns/server.h"
#include "api/discovery/limits.h"
#include "api/server/exchange.h"
#include "api/server/host_check.h"
#include "api/server/http_server.h"

namespace drover::discovery {
namespace {

constexpr int kThreads = 2;  // one thread can build a new catalog while the other serves queries

std::string answer_dns(const CatalogCache& cache, std::string_view bytes, dns::Transport transport) {
    thread_local std::minstd_rand random(std::random_device{}());
    const auto question = dns::read_question(bytes);
    if (!question) return {};
    const auto catalog = cache.current();
    return dns::write_answer(*question, dns::resolve(*question, catalog.get(), random),
                             transport == dns::Transport::Tcp ? kTcpBytesMax : question->udp_bytes_max);
}

}  // namespace

class Discovery::Impl {
 public:
    Status listen(const Addresses& addresses) {
        if (addresses.dns) {
            DROVER_TRY(dns_, dns::Server::listen(io_, *addresses.dns));
        }
        if (addresses.consul_api) {
            const auto& [host, port] = *addresses.consul_api;
            DROVER_TRY(http_, api::HttpServer::listen({join_host_port(host, port)}));
        }
        return {};
    }

    void serve(ports::ClusterPort& cluster, std::string token, consul_api::Self self, SearchPath path) {
        if (!dns_ && !http_) return;
        cache_.emplace(io_, cluster, std::move(token), std::move(path));
        if (dns_)
            dns_->serve([this](std::string_view question, dns::Transport transport) {
                return answer_dns(*cache_, question, transport);
            });
        if (http_) {
            api_.emplace(*cache_, std::move(self));
            api::HttpOptions options;
            options.cluster = &cluster;
            // No limit, because Consul clients open one connection per watched service.
            options.limits.connections_per_client_max = 0;
            options.handler = [this, loopback_only = !http_->beyond_this_machine()](const auto& exchange) {
                if (loopback_only && !api::check_browser_host(exchange->request, {}))
                    return exchange->fail(403, "browsers must use localhost or an IP address");
                api_->handle(exchange);
            };
            http_->serve(std::move(options));
        }
        for (int i = 0; i < kThreads; ++i) threads_.emplace_back([this] { io_.run(); });
    }

    // Stop the HTTP server first, since its requests wait on the cache.
    ~Impl() {
        if (http_) http_->stop();
        if (cache_) cache_->stop();
        io_.stop();
        for (auto& thread : threads_) thread.join();
    }

    // Destroyed last, because the cache and the DNS server use it.
    boost::asio::io_context io_{kThreads};
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_ =
        boost::asio::make_work_guard(io_);
    std::optional<CatalogCache> cache_;
    std::optional<consul_api::Api> api_;
    std::unique_ptr<dns::Server> dns_;
    std::unique_ptr<api::HttpServer> http_;
    std::vector<std::thread> threads_;
};

Result<std::unique_ptr<Discovery>> Discovery::listen(const Addresses& addresses) {
    auto impl = std::make_unique<Impl>();
    DROVER_CHECK(impl->listen(addresses));
    return std::unique_ptr<Discovery>(new Discovery(std::move(impl)));
}

void Discovery::serve(ports::ClusterPort& cluster, std::string token, consul_api::Self self,
                      SearchPath path) {
    impl_->serve(cluster, std::move(token), std::move(self), std::move(path));
}

Discovery::Discovery(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Discovery::~Discovery() = default;

uint16_t Discovery::consul_port() const {
    return impl_->http_ ? impl_->http_->port() : uint16_t{0};
}
uint16_t Discovery::dns_port() const {
    return impl_->dns_ ? impl_->dns_->port() : uint16_t{0};
}

}  // namespace drover::discovery
