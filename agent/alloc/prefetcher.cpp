// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/prefetcher.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/alloc/docker_routing.h"
#include "agent/integrations/common/tokens.h"
#include "agent/task/events.h"
#include "agent/task/prefetch.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::agent {
namespace {

// Drivers keep a prefetched image for at least ten minutes, but a gang may wait longer for its last member.
constexpr int64_t kPrefetchRenewal = 5 * kMinute;

// Returns the text of the task event for the request's status, or "" if it needs none.
std::string prefetch_message(const model::Prefetch& request) {
    const auto& node = request.replacement().node_name();
    if (request.status() == model::Prefetch::READY) return "";
    if (request.error().empty())
        return fmt::format("Pulling the update's images on node {} before this task stops", node);
    return fmt::format("This task keeps running, because the pull on node {} failed{}: {}", node,
                       request.status() == model::Prefetch::PENDING ? " and will be retried" : "",
                       request.error());
}

}  // namespace

struct Prefetcher::Entry {
    explicit Entry(const Strand& strand) : timer(strand) {}
    model::Prefetch request;
    std::string shown;                                     // the last task event
    std::shared_ptr<const model::Allocation> replacement;  // set once this node pulls
    int open = 0;                                          // unfinished tasks of the current attempt
    model::PrefetchResult result;                          // of the current attempt
    Backoff backoff{kSecond, 30 * kSecond};
    boost::asio::steady_timer timer;
};

Prefetcher::Prefetcher(const AllocRunner::Deps& deps, const AllocRegistry& registry,
                       ports::ClusterPort& cluster)
    : deps_(deps),
      registry_(registry),
      cluster_(cluster),
      strand_(boost::asio::make_strand(deps.io)),
      way_back_(std::make_shared<WayBack>(strand_)) {}

Prefetcher::~Prefetcher() {
    way_back_->close();
}

void Prefetcher::sync(std::vector<model::Prefetch> requests) {
    run_on(strand_, [this, requests = std::move(requests)] {
        std::set<std::string_view> listed;
        for (const auto& request : requests) {
            listed.insert(request.replacement().id());
            update(request);
        }
        std::erase_if(entries_, [&](const auto& entry) { return !listed.contains(entry.first); });
    });
}

void Prefetcher::update(const model::Prefetch& request) {
    auto& entry = entries_[request.replacement().id()];
    if (!entry) entry = std::make_shared<Entry>(strand_);
    const bool retrying = !entry->request.error().empty() && request.status() == model::Prefetch::PENDING;
    entry->request = request;
    entry->request.mutable_replacement()->clear_job();
    // A task keeps few events, so only the first of the retried errors is shown.
    if (const auto text = prefetch_message(request);
        !text.empty() && !retrying && std::exchange(entry->shown, text) != text)
        show(request, text);
    if (entry->replacement || !request.replacement().has_job()) return;
    auto replacement = std::make_shared<model::Allocation>(request.replacement());
    route_docker_tasks(deps_.client, *replacement);
    entry->replacement = std::move(replacement);
    pull(*entry);
}

Done<void> Prefetcher::resume(const Entry& entry, std::function<void(Entry&, const Status&)> then) {
    const std::weak_ptr<Entry> weak = entries_.at(entry.request.replacement().id());
    return [way = way_back_, weak, then = std::move(then)](const Status& status) {
        way->run([weak, then, status] {
            if (const auto listed = weak.lock();
                listed && listed->request.status() != model::Prefetch::FAILED)
                then(*listed, status);
        });
    };
}

void Prefetcher::retry(Entry& entry, Step step) {
    const bool renewal = entry.request.status() == model::Prefetch::READY && step == &Prefetcher::pull;
    entry.timer.expires_after(std::chrono::nanoseconds(renewal ? kPrefetchRenewal : entry.backoff.next()));
    const auto again = resume(entry, [this, step](Entry& listed, const Status&) { (this->*step)(listed); });
    entry.timer.async_wait([again](const boost::system::error_code& cancelled) {
        if (!cancelled) again(Status());
    });
}

void Prefetcher::pull(Entry& entry) {
    entry.result.set_alloc_id(entry.replacement->previous_allocation());
    entry.result.set_replacement_id(entry.replacement->id());
    entry.result.set_status(model::Prefetch::READY);
    entry.result.clear_error();
    entry.open = entry.request.tasks_size();
    const auto previous = registry_.find(entry.result.alloc_id());
    for (const auto& task : entry.request.tasks()) {
        const auto done = resume(
            entry, [this, task](Entry& listed, const Status& status) { pulled(listed, task, status); });
        run_on(previous ? previous->strand() : strand_,
               [deps = &deps_, replacement = entry.replacement, previous, task, done] {
                   const TaskPrefetch prefetch{replacement, previous ? previous->alloc() : nullptr, task};
                   run_on(deps->pool, [deps, prefetch, done] { prefetch_task(deps->tasks, prefetch, done); });
               });
    }
}

void Prefetcher::pulled(Entry& entry, const std::string& task, const Status& status) {
    if (!status && status.error().code() == Code::Unimplemented) {
        if (entry.request.status() == model::Prefetch::PENDING)
            show(entry.request, fmt::format("The new image of task {:?} is pulled only when it starts: {}",
                                            task, status.error().message()));
    } else if (!status && entry.result.status() != model::Prefetch::FAILED) {
        const auto& error = status.error();
        const bool transient = error.retry() == Retry::Yes || plugin_lost(error);
        const auto redact = alloc_redactor(deps_.tokens, entry.result.alloc_id());
        entry.result.set_status(transient ? model::Prefetch::PENDING : model::Prefetch::FAILED);
        entry.result.set_error(valid_utf8(fmt::format("task {:?}: {}", task, redact(error.message()))));
    }
    if (--entry.open == 0) report(entry);
}

void Prefetcher::report(Entry& entry) {
    if (entry.request.status() == model::Prefetch::READY) return retry(entry, &Prefetcher::pull);
    if (entry.result.status() == model::Prefetch::PENDING && entry.result.error() == entry.request.error())
        return retry(entry, &Prefetcher::pull);
    // Repeats until the servers no longer list the request as pending.
    const auto done = resume(entry, [this](Entry& listed, const Status& status) {
        if (!status)
            log::warn("client.prefetch", "cannot report an image pull",
                      {{"error", status.error().message()}});
        retry(listed,
              listed.result.status() == model::Prefetch::PENDING ? &Prefetcher::pull : &Prefetcher::report);
    });
    const auto node = deps_.tasks.node();
    cluster::NodeUpdatePrefetchRequest request;
    request.set_node_id(node->id());
    request.set_secret_id(node->secret_id());
    *request.mutable_result() = entry.result;
    ports::call<cluster::NodeUpdateAllocsResponse>(
        cluster_, "Node.UpdatePrefetch", std::move(request),
        [done](const Result<cluster::NodeUpdateAllocsResponse>& response) {
            done(response ? Status() : Status(response.error()));
        });
}

void Prefetcher::show(const model::Prefetch& request, const std::string& message) const {
    const auto& alloc_id = request.replacement().previous_allocation();
    if (const auto runner = registry_.find(alloc_id))
        run_on(runner->strand(),
               [runner, message] { runner->emit_event(events::prefetch(unix_now(), message)); });
    else
        log::info("client.prefetch", message, {{"alloc_id", alloc_id}});
}

}  // namespace drover::agent
