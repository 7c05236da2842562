// SPDX-License-Identifier: Apache-2.0
#include "api/discovery/catalog_cache.h"

#include <condition_variable>
#include <future>
#include <map>
#include <mutex>

#include "api/discovery/limits.h"
#include "base/log.h"
#include "model/service_lookup.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::discovery {

namespace asio = boost::asio;
using boost::system::error_code;

// Members that the mutex does not guard are accessed only on the strand.
class CatalogCache::Impl {
 public:
    Impl(asio::io_context& io, ports::ClusterPort& cluster, std::string token, SearchPath path)
        : cluster_(cluster),
          token_(std::move(token)),
          path_(std::move(path)),
          strand_(asio::make_strand(io)),
          services_(strand_),
          nodes_(strand_) {}

    void start() {
        asio::post(strand_, [this] {
            read(services_);
            read(nodes_);
        });
    }
    void stop();
    CatalogPtr current() const {
        std::lock_guard lock(mutex_);
        return current_;
    }
    void wait(CatalogCache::Wait wait);

 private:
    using Strand = asio::strand<asio::io_context::executor_type>;

    // The state of the blocking query for either services or nodes.
    template <class Request, class Response>
    struct Source {
        explicit Source(const Strand& strand) : pause(strand) {}
        using RequestType = Request;
        using ResponseType = Response;
        static constexpr bool kOfServices = std::is_same_v<Request, cluster::ServiceInstancesRequest>;
        static constexpr const char* kMethod = kOfServices ? "Service.Instances" : "Node.List";
        uint64_t min_index = 0;  // 0 reads without blocking
        std::shared_ptr<const Response> latest;
        std::shared_ptr<ports::CancelToken> cancel;
        asio::steady_timer pause;
    };
    struct Waiter {
        CatalogCache::Wait what;
        asio::steady_timer timer;
    };

    template <class S>
    void read(S& source);
    template <class S>
    void on_response(S& source, Result<typename S::ResponseType> response);
    template <class S>
    void read_after(S& source, int64_t ns);
    void publish();
    void add_waiter(CatalogCache::Wait wait);
    void wake(uint64_t waiter);

    ports::ClusterPort& cluster_;
    const std::string token_;
    const SearchPath path_;
    Strand strand_;
    Source<cluster::ServiceInstancesRequest, cluster::ServiceInstancesResponse> services_;
    Source<cluster::NodeListRequest, cluster::NodeListResponse> nodes_;
    std::map<uint64_t, Waiter> waiters_;  // bounded by the HTTP server's connection limit
    uint64_t last_waiter_ = 0;
    bool stopping_ = false;
    bool unreachable_ = false;  // an outage has been logged

    mutable std::mutex mutex_;
    std::condition_variable returned_;
    int calls_ = 0;  // RPCs in flight
    CatalogPtr current_;
};

template <class S>
void CatalogCache::Impl::read(S& source) {
    if (stopping_) return;
    typename S::RequestType request;
    request.mutable_query()->set_namespace_("*");
    request.mutable_query()->set_allow_stale(true);
    request.mutable_query()->set_auth_token(token_);
    request.mutable_query()->set_min_index(source.min_index);
    request.mutable_query()->set_per_page(kRowsMax);
    if constexpr (S::kOfServices)
        if (source.latest) model::continue_lookup(*source.latest, request);
    source.cancel = std::make_shared<ports::CancelToken>();
    {
        std::lock_guard lock(mutex_);
        ++calls_;
    }
    ports::call<typename S::ResponseType>(
        cluster_, S::kMethod, std::move(request),
        [this, &source](Result<typename S::ResponseType> response) {
            asio::post(strand_, [this, &source, response = std::move(response)]() mutable {
                on_response(source, std::move(response));
            });
            std::lock_guard lock(mutex_);
            --calls_;
            returned_.notify_all();  // wakes stop(), which waits for the RPCs in flight
        },
        source.cancel);
}

template <class S>
void CatalogCache::Impl::on_response(S& source, Result<typename S::ResponseType> response) {
    if (stopping_) return;
    if (!response) {
        if (!std::exchange(unreachable_, true))
            log::warn("discovery", "cannot query the servers; serving the cached catalog",
                      {{"error", response.error().message()}});
        // Retry without blocking, because the cluster's index may be lower after the outage.
        source.min_index = 0;
        return read_after(source, kRetryNs);
    }
    if (std::exchange(unreachable_, false)) log::info("discovery", "catalog updates have resumed");
    const uint64_t index = std::max<uint64_t>(1, response->meta().index());
    bool index_suffices = source.min_index != 0;  // an equal index then means an equal response
    if constexpr (S::kOfServices)
        if (source.latest) {
            model::keep_awaited_instances(*source.latest, "", *response);
            index_suffices &= source.latest->awaited_nodes().empty() && response->awaited_nodes().empty();
        }
    const bool known =
        source.latest && source.latest->meta().index() == response->meta().index() &&
        (index_suffices || source.latest->SerializeAsString() == response->SerializeAsString());
    source.min_index = index;
    if (!known) {
        if (!response->meta().next_token().empty())
            log::warn("discovery", "the catalog exceeds the cache limit; some entries are missing",
                      {{"list", S::kMethod}, {"kept", kRowsMax}});
        source.latest = std::make_shared<const typename S::ResponseType>(std::move(*response));
        if (services_.latest && nodes_.latest) publish();
    }
    const int64_t size = services_.latest ? services_.latest->services_size() : 0;
    read_after(source, std::min(size * kReadGapNsPerInstance, kReadGapNsMax));
}

template <class S>
void CatalogCache::Impl::read_after(S& source, int64_t ns) {
    source.pause.expires_after(std::chrono::nanoseconds(ns));
    source.pause.async_wait([this, &source](error_code error) {
        if (!error) read(source);
    });
}

void CatalogCache::Impl::publish() {
    const auto before = current();
    const auto next = std::make_shared<const Catalog>(services_.latest, nodes_.latest, before.get(), path_);
    {
        std::lock_guard lock(mutex_);
        current_ = next;
    }
    const bool was_reset = before && next->index() < before->index();
    std::vector<uint64_t> due;
    for (const auto& [id, waiter] : waiters_)
        if (was_reset || waiter.what.index_of(*next) > waiter.what.min_index) due.push_back(id);
    for (const uint64_t id : due) wake(id);
}

void CatalogCache::Impl::wake(uint64_t waiter) {
    const auto it = waiters_.find(waiter);
    if (it == waiters_.end()) return;  // a timeout and a change raced, and the other came first
    const auto done = std::move(it->second.what.done);
    waiters_.erase(it);
    done(current());
}

void CatalogCache::Impl::wait(CatalogCache::Wait wait) {
    if (const auto known = current(); known && wait.index_of(*known) > wait.min_index)
        return wait.done(known);
    asio::post(strand_, [this, wait = std::move(wait)]() mutable {
        if (!stopping_) add_waiter(std::move(wait));
    });
}

void CatalogCache::Impl::add_waiter(CatalogCache::Wait wait) {
    // Check the index again, because the catalog may have changed since wait() checked it.
    if (const auto known = current(); known && wait.index_of(*known) > wait.min_index)
        return wait.done(known);
    const uint64_t id = ++last_waiter_;
    const auto cancel = wait.cancel;
    auto& waiter = waiters_.emplace(id, Waiter{std::move(wait), asio::steady_timer(strand_)}).first->second;
    waiter.timer.expires_after(std::chrono::nanoseconds(waiter.what.wait_ns));
    waiter.timer.async_wait([this, id](error_code error) {
        if (!error) wake(id);
    });
    if (cancel) cancel->on_cancel([this, id] { asio::post(strand_, [this, id] { waiters_.erase(id); }); });
}

void CatalogCache::Impl::stop() {
    std::promise<void> stopped;
    asio::post(strand_, [&] {
        stopping_ = true;
        waiters_.clear();
        services_.pause.cancel();
        nodes_.pause.cancel();
        if (services_.cancel) services_.cancel->cancel();
        if (nodes_.cancel) nodes_.cancel->cancel();
        stopped.set_value();
    });
    stopped.get_future().wait();
    std::unique_lock lock(mutex_);
    returned_.wait(lock, [this] { return calls_ == 0; });
}

CatalogCache::CatalogCache(asio::io_context& io, ports::ClusterPort& cluster, std::string token,
                           SearchPath path)
    : impl_(std::make_unique<Impl>(io, cluster, std::move(token), std::move(path))) {
    impl_->start();
}
CatalogCache::~CatalogCache() = default;
void CatalogCache::stop() {
    impl_->stop();
}
CatalogPtr CatalogCache::current() const {
    return impl_->current();
}
void CatalogCache::wait(Wait wait) {
    impl_->wait(std::move(wait));
}

}  // namespace drover::discovery
