// SPDX-License-Identifier: Apache-2.0
#include "api/discovery/catalog_cache.h"

#include <condition_variable>
#include <future>
#include <map>
#include <mutex>

#include "api/discovery/limits.h"
#include "base/log.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::discovery {

namespace asio = boost::asio;
using boost::system::error_code;

// All but what the mutex guards belongs to the strand.
class Follower::Impl {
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
    CataloguePtr now() const {
        std::lock_guard lock(mutex_);
        return current_;
    }
    void wait(Follower::Wait wait);

 private:
    using Strand = asio::strand<asio::io_context::executor_type>;

    // One of the two lists that a catalogue is made of, and the blocking read that follows it.
    template <class Request, class Response>
    struct Source {
        explicit Source(const Strand& strand) : pause(strand) {}
        using Asked = Request;
        using Answer = Response;
        static constexpr const char* kMethod =
            std::is_same_v<Request, cluster::NodeListRequest> ? "Node.List" : "Service.Instances";
        uint64_t min_index = 0;  // 0: at once, whatever was known
        std::shared_ptr<const Response> latest;
        std::shared_ptr<ports::CancelToken> cancel;
        asio::steady_timer pause;
    };
    struct Waiter {
        Follower::Wait what;
        asio::steady_timer timer;
    };

    template <class S>
    void read(S& source);
    template <class S>
    void take(S& source, Result<typename S::Answer> answer);
    template <class S>
    void read_after(S& source, int64_t ns);
    void publish();
    void add_waiter(Follower::Wait wait);
    void answer(uint64_t waiter);

    ports::ClusterPort& cluster_;
    const std::string token_;
    const SearchPath path_;
    Strand strand_;
    Source<cluster::ServiceInstancesRequest, cluster::ServiceInstancesResponse> services_;
    Source<cluster::NodeListRequest, cluster::NodeListResponse> nodes_;
    std::map<uint64_t, Waiter> waiters_;  // as many as the HTTP server has connections
    uint64_t last_waiter_ = 0;
    bool stopping_ = false;
    bool away_ = false;  // the log has it

    mutable std::mutex mutex_;
    std::condition_variable returned_;
    int calls_ = 0;  // of the cluster, under way
    CataloguePtr current_;
};

template <class S>
void Follower::Impl::read(S& source) {
    if (stopping_) return;
    typename S::Asked request;
    request.mutable_query()->set_namespace_("*");
    request.mutable_query()->set_allow_stale(true);
    request.mutable_query()->set_auth_token(token_);
    request.mutable_query()->set_min_index(source.min_index);
    request.mutable_query()->set_per_page(kRowsMax);
    source.cancel = std::make_shared<ports::CancelToken>();
    {
        std::lock_guard lock(mutex_);
        ++calls_;
    }
    ports::call<typename S::Answer>(
        cluster_, S::kMethod, std::move(request),
        [this, &source](Result<typename S::Answer> answer) {
            asio::post(strand_, [this, &source, answer = std::move(answer)]() mutable {
                take(source, std::move(answer));
            });
            std::lock_guard lock(mutex_);
            --calls_;
            returned_.notify_all();  // stop() may go on from here
        },
        source.cancel);
}

template <class S>
void Follower::Impl::take(S& source, Result<typename S::Answer> answer) {
    if (stopping_) return;
    if (!answer) {
        if (!std::exchange(away_, true))
            log::warn("discovery", "the cluster does not answer: going on with what is known of its services",
                      {{"error", answer.error().message()}});
        source.min_index = 0;  // who comes back may have begun anew
        return read_after(source, kRetryNs);
    }
    if (std::exchange(away_, false)) log::info("discovery", "following the cluster's services again");
    const uint64_t index = std::max<uint64_t>(1, answer->meta().index());
    const bool known =
        source.latest && source.latest->meta().index() == answer->meta().index() &&
        (source.min_index != 0 || source.latest->SerializeAsString() == answer->SerializeAsString());
    source.min_index = index;
    if (!known) {
        if (!answer->meta().next_token().empty())
            log::warn("discovery", "the cluster has more than is kept: some are not found",
                      {{"list", S::kMethod}, {"kept", kRowsMax}});
        source.latest = std::make_shared<const typename S::Answer>(std::move(*answer));
        if (services_.latest && nodes_.latest) publish();
    }
    const int64_t size = services_.latest ? services_.latest->services_size() : 0;
    read_after(source, std::min(size * kReadGapNsPerInstance, kReadGapNsMax));
}

template <class S>
void Follower::Impl::read_after(S& source, int64_t ns) {
    source.pause.expires_after(std::chrono::nanoseconds(ns));
    source.pause.async_wait([this, &source](error_code error) {
        if (!error) read(source);
    });
}

void Follower::Impl::publish() {
    const auto before = now();
    const auto next = std::make_shared<const Catalog>(services_.latest, nodes_.latest, before.get(), path_);
    {
        std::lock_guard lock(mutex_);
        current_ = next;
    }
    const bool anew = before && next->index() < before->index();
    std::vector<uint64_t> due;
    for (const auto& [id, waiter] : waiters_)
        if (anew || waiter.what.index_of(*next) > waiter.what.min_index) due.push_back(id);
    for (const uint64_t id : due) answer(id);
}

void Follower::Impl::answer(uint64_t waiter) {
    const auto it = waiters_.find(waiter);
    if (it == waiters_.end()) return;  // its time was over in the moment in which it was answered
    const auto done = std::move(it->second.what.done);
    waiters_.erase(it);
    done(now());
}

void Follower::Impl::wait(Follower::Wait wait) {
    if (const auto known = now(); known && wait.index_of(*known) > wait.min_index) return wait.done(known);
    asio::post(strand_, [this, wait = std::move(wait)]() mutable {
        if (!stopping_) add_waiter(std::move(wait));
    });
}

void Follower::Impl::add_waiter(Follower::Wait wait) {
    // It may have come in between.
    if (const auto known = now(); known && wait.index_of(*known) > wait.min_index) return wait.done(known);
    const uint64_t id = ++last_waiter_;
    const auto cancel = wait.cancel;
    auto& waiter = waiters_.emplace(id, Waiter{std::move(wait), asio::steady_timer(strand_)}).first->second;
    waiter.timer.expires_after(std::chrono::nanoseconds(waiter.what.wait_ns));
    waiter.timer.async_wait([this, id](error_code error) {
        if (!error) answer(id);
    });
    if (cancel) cancel->on_cancel([this, id] { asio::post(strand_, [this, id] { waiters_.erase(id); }); });
}

void Follower::Impl::stop() {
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

Follower::Follower(asio::io_context& io, ports::ClusterPort& cluster, std::string token, SearchPath path)
    : impl_(std::make_unique<Impl>(io, cluster, std::move(token), std::move(path))) {
    impl_->start();
}
Follower::~Follower() = default;
void Follower::stop() {
    impl_->stop();
}
CataloguePtr Follower::now() const {
    return impl_->now();
}
void Follower::wait(Wait wait) {
    impl_->wait(std::move(wait));
}

}  // namespace drover::discovery
