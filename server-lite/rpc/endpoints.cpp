// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/endpoints.h"

#include <atomic>
#include <optional>

#include "base/clock.h"
#include "base/contain.h"
#include "model/server_fields.h"
#include "proto/cluster/policy.pb.h"
#include "server-lite/runtime/shutdown_error.h"

namespace drover::server {
namespace {
constexpr size_t kWaitingMax = 100'000;
constexpr int64_t kWaitMax = 5 * kMinute;
constexpr size_t kFewRows = 16;
constexpr size_t kFewBytes = 16 << 10;

size_t rows(const State& state, TableId table) {
    const auto sizes = std::apply([](const auto&... each) { return std::array{each.size()...}; },
                                  const_cast<State&>(state).all());
    return sizes[static_cast<size_t>(table)];
}

// Servers are exempt. So are clients: they report status in these fields, and their endpoints choose what to
// accept.
std::shared_ptr<const Endpoints::Message> without_server_fields(
    const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Endpoints::Message> request) {
    const auto& right = method.options().GetExtension(cluster::policy).right();
    if (right == "client" || right == "server" || !model::has_server_fields(*request)) return request;
    std::shared_ptr<Endpoints::Message> copy(request->New());
    copy->CopyFrom(*request);
    model::clear_server_fields(*copy);
    return copy;
}

// Ignores all calls but the first. A handler that throws may already have responded, or arranged to.
Endpoints::Done only_once(Endpoints::Done done) {
    const auto state =
        std::make_shared<std::pair<std::atomic<bool>, Endpoints::Done>>(false, std::move(done));
    return [state](Result<std::unique_ptr<Endpoints::Message>> result) {
        if (!state->first.exchange(true)) state->second(std::move(result));
    };
}

}  // namespace

// One read under way. It runs, then waits for a change, its time or its end, and runs again.
struct Endpoints::Waiting {
    const Reader* reader = nullptr;
    std::shared_ptr<const Message> request;
    Done done;
    std::shared_ptr<ports::CancelToken> cancel;
    uint64_t min_index = 0;
    uint64_t sequence = 0;

    std::mutex mutex;
    bool waiting = false, changed = false, over = false, cancelled = false, finished = false;
    uint64_t watch = 0, timer = 0;

    // Sets one of the flags above. Returns true if the read was waiting, so that the caller must run it.
    bool wake(bool& reason) {
        const std::lock_guard lock(mutex);
        reason = true;
        return std::exchange(waiting, false);
    }
};

Endpoints::Endpoints(Replica& replica, TokenResolver& resolver, WorkPool& read_pool,
                     ports::ClusterPort& cluster)
    : replica_(replica), resolver_(resolver), read_pool_(read_pool), cluster_(cluster) {}

const std::string& capability_of(std::string_view method) {
    return ports::cluster_method(method).options().GetExtension(cluster::policy).right();
}

Result<ListFilter> Endpoints::list_filter(const cluster::QueryOptions& query, std::string_view right) const {
    DROVER_TRY(auto caller, resolver_.resolve(*replica_.store.snapshot(), query.auth_token()));
    return ListFilter(std::move(caller), acl::RequiredCapability::parse(right).value(), namespace_of(query));
}

Endpoints::Reader& Endpoints::add_reader(RpcName rpc) {
    DROVER_ASSERT(rpc.run_on != RunOn::Caller);  // a query that blocks resumes in a pool
    const auto [entry, added] = readers_.try_emplace(&ports::cluster_method(rpc.name));
    DROVER_ASSERT(added);
    entry->second.pool = rpc.run_on == RunOn::WritePool ? &replica_.pool : &read_pool_;
    entry->second.one_row = rpc.run_on == RunOn::CallerIfSmall;
    return entry->second;
}

void Endpoints::make_list(Reader& reader, std::string_view name, std::vector<TableId> tables, Fill fill) {
    Keys keys;
    for (const auto table : tables) keys.push_back(watch::table(table));
    reader.tables = std::move(tables);
    reader.keys = [keys](const Message&) { return keys; };
    reader.answer = [this, &reader, right = capability_of(name), fill = std::move(fill)](
                        const Message& request, const State& state, Message& response) -> Result<uint64_t> {
        DROVER_TRY(const auto seen, list_filter(reader.query(request), right));
        DROVER_CHECK(fill(request, state, seen, response));
        return index_of(state, reader.tables);
    };
}

Endpoints::Writer& Endpoints::add_writer(RpcName rpc, const google::protobuf::Descriptor* request_type) {
    const auto& method = ports::cluster_method(rpc.name);
    DROVER_ASSERT(method.input_type() == request_type);
    const auto [entry, added] = writers_.try_emplace(&method);
    DROVER_ASSERT(added);
    if (rpc.run_on != RunOn::Caller)
        entry->second.pool = rpc.run_on == RunOn::ReadPool ? &read_pool_ : &replica_.pool;
    entry->second.at_once = rpc.run_on == RunOn::CallerIfSmall;
    return entry->second;
}

Endpoints::~Endpoints() {
    stop();
}

std::vector<const google::protobuf::MethodDescriptor*> Endpoints::methods() const {
    std::vector<const google::protobuf::MethodDescriptor*> out;
    for (const auto& [method, reader] : readers_) out.push_back(method);
    for (const auto& [method, writer] : writers_) out.push_back(method);
    return out;
}

void Endpoints::call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
                     Done done, std::shared_ptr<ports::CancelToken> cancel) {
    if (auto writer = writers_.find(&method); writer != writers_.end()) {
        request = without_server_fields(method, std::move(request));
        const bool here =
            !writer->second.pool || (writer->second.at_once && request->ByteSizeLong() <= kFewBytes);
        const Done respond = only_once(std::move(done));
        auto act = [&method, handler = &writer->second.act, request, respond] {
            if (auto status = contain(method.full_name(), [&] { (*handler)(request, respond); }); !status)
                respond(std::move(status).error());
        };
        if (here) return act();
        if (!writer->second.pool->post(std::move(act))) respond(shutdown_error());
        return;
    }
    auto reader = readers_.find(&method);
    if (reader == readers_.end())
        return done(make_error(Code::Unimplemented, "{} is not implemented", method.full_name()));
    const auto& query = reader->second.query(*request);

    auto waiting = std::make_shared<Waiting>();
    waiting->reader = &reader->second;
    waiting->request = std::move(request);
    waiting->done = std::move(done);
    waiting->cancel = cancel;
    waiting->min_index = query.min_index();
    std::optional<Error> refused;
    {
        std::lock_guard lock(mutex_);
        waiting->sequence = next_read_++;
        if (stopped_)
            refused = shutdown_error();
        else if (waiting_.size() >= kWaitingMax)
            refused = Error(Code::ResourceExhausted, "too many requests are waiting");
        else
            waiting_.emplace(waiting->sequence, waiting);
    }
    if (refused) return waiting->done(std::move(*refused));
    if (waiting->min_index > 0) {
        int64_t wait = query.max_wait_ns() > 0 ? std::min(query.max_wait_ns(), kWaitMax) : kWaitMax;
        wait += wait / 16 * static_cast<int64_t>(waiting->sequence % 16) / 16;  // spread the herd
        const auto timer = replica_.timers.schedule(replica_.runtime.mono_now() + wait,
                                                    [this, weak = std::weak_ptr(waiting)] {
                                                        if (const auto w = weak.lock(); w && w->wake(w->over))
                                                            w->reader->pool->post([this, w] { run(w); });
                                                    });
        std::lock_guard lock(waiting->mutex);
        waiting->timer = timer;
    }
    if (cancel)
        cancel->on_cancel([this, weak = std::weak_ptr(waiting)] {
            const auto w = weak.lock();
            if (w && w->wake(w->cancelled) && !w->reader->pool->post([this, w] { run(w); })) run(w);
        });
    if (is_small(*waiting->reader, query)) return run(waiting);
    if (!waiting->reader->pool->post([this, waiting] { run(waiting); })) finish(waiting, shutdown_error());
}

// Answered sooner than another thread wakes.
bool Endpoints::is_small(const Reader& reader, const cluster::QueryOptions& query) const {
    if (query.min_index() != 0 || !query.filter().empty()) return false;
    if (reader.one_row || reader.tables.empty()) return reader.one_row;
    const auto state = replica_.store.snapshot();
    return std::all_of(reader.tables.begin(), reader.tables.end(),
                       [&](TableId table) { return rows(*state, table) <= kFewRows; });
}

Result<std::unique_ptr<google::protobuf::Message>> Endpoints::again(
    const google::protobuf::MethodDescriptor& method, const Message& request, uint64_t index) const {
    const auto writer = writers_.find(&method);
    if (writer == writers_.end() || !writer->second.again) return std::unique_ptr<Message>();
    return writer->second.again(request, *replica_.store.snapshot(), index);
}

void Endpoints::run(const std::shared_ptr<Waiting>& w) {
    for (bool first = true;; first = false) {
        bool over, cancelled, woken;
        {
            std::lock_guard lock(w->mutex);
            if (w->finished) return;
            woken = std::exchange(w->changed, false) && first;
            cancelled = w->cancelled;
            over = w->over || w->min_index == 0;
            if (w->watch != 0) replica_.store.unwatch(std::exchange(w->watch, 0));
        }
        if (cancelled) return finish(w, Error(Code::Cancelled, "cancelled"));
        // Watch first, then look: a change in between is not missed. A read that a change has woken nearly
        // always has its answer, so it looks once without watching.
        if (!over && !woken) {
            const auto watch =
                replica_.store.watch(w->reader->keys(*w->request), [this, weak = std::weak_ptr(w)] {
                    if (const auto waiting = weak.lock(); waiting && waiting->wake(waiting->changed))
                        waiting->reader->pool->post([this, waiting] { run(waiting); });
                });
            std::lock_guard lock(w->mutex);
            w->watch = watch;
        }
        const auto state = replica_.store.snapshot();
        const auto& tables = w->reader->tables;
        const bool unmoved = !over && !tables.empty() && index_of(*state, tables) <= w->min_index;
        static const State kNothing;
        auto response = w->reader->make(*w->request);
        auto index = contain(w->request->GetDescriptor()->full_name(), [&] {
            return w->reader->answer(*w->request, unmoved ? kNothing : *state, *response);
        });
        if (!index) return finish(w, std::move(index).error());
        *index = std::max(*index, state->restored);  // a restore can return any row to an older index
        if (over || *index > w->min_index) {
            const auto standing = replica_.log().standing();
            auto& meta = w->reader->meta(*response);
            meta.set_index(std::max<uint64_t>(1, *index));
            meta.set_known_leader(standing.leader.has_value());
            meta.set_last_contact_ns(standing.last_contact_ns);
            return finish(w, std::move(response));
        }
        std::lock_guard lock(w->mutex);
        if (woken || w->changed || w->over || w->cancelled) continue;
        w->waiting = true;
        return;
    }
}

void Endpoints::finish(const std::shared_ptr<Waiting>& w, Result<std::unique_ptr<Message>> result) {
    uint64_t watch, timer;
    {
        std::lock_guard lock(w->mutex);
        if (std::exchange(w->finished, true)) return;
        watch = std::exchange(w->watch, 0);
        timer = std::exchange(w->timer, 0);
    }
    if (watch != 0) replica_.store.unwatch(watch);
    if (timer != 0) replica_.timers.cancel(timer);
    {
        std::lock_guard lock(mutex_);
        waiting_.erase(w->sequence);
    }
    w->done(std::move(result));
    w->done = nullptr;
}

void Endpoints::stop() {
    std::vector<std::shared_ptr<Waiting>> left;
    {
        std::lock_guard lock(mutex_);
        stopped_ = true;
        for (const auto& [sequence, read] : waiting_) left.push_back(read);
    }
    for (auto& w : left) finish(w, shutdown_error());
}

}  // namespace drover::server
