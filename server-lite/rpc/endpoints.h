// SPDX-License-Identifier: Apache-2.0
// Endpoints: the table of RPC handlers, and the blocking queries that wait on them. RpcRouter is its only
// caller. Reads may block until their index advances. Writes respond once their log entry is applied, and
// never wait for reads, which have their own threads. The handlers themselves are in endpoints/.
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <unordered_map>

#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/auth/list_filter.h"
#include "server-lite/auth/redactor.h"
#include "server-lite/replica/replica.h"
#include "server-lite/rpc/page.h"

namespace drover::server {

// What most writes answer who sends them once more.
template <class Response>
Response only_index(const google::protobuf::Message&, const State&, uint64_t index) {
    Response response;
    if constexpr (requires { response.mutable_meta(); })
        response.mutable_meta()->set_index(index);
    else
        response.set_index(index);
    return response;
}

// The signatures of handlers. They are concepts because a std::function type for each RPC is slow to compile.
template <class Fn, class Request>
concept KeysFn = std::is_invocable_r_v<std::vector<std::string>, Fn, const Request&>;
template <class Fn, class Request, class Response>
concept ReadFn = std::is_invocable_r_v<Result<uint64_t>, Fn, const Request&, const State&, Response&>;
template <class Fn, class Request, class Response>
concept ListFn =
    std::is_invocable_r_v<Status, Fn, const Request&, const State&, const ListFilter&, Response&>;
template <class Fn, class Request, class Response>
concept ActFn =
    std::is_invocable_v<Fn, std::shared_ptr<const Request>, std::function<void(Result<Response>)>>;
template <class Fn, class Request, class Response>
concept RetryFn = std::is_invocable_r_v<Result<Response>, Fn, const Request&, const State&, uint64_t>;

// Selects the thread on which a handler runs.
enum class RunOn {
    Default,        // ReadPool for read() and list(); WritePool for write() and handle()
    ReadPool,       // for work that may be slow
    WritePool,      // for what must not queue behind users' reads, such as the queries of nodes
    Caller,         // for work that takes less time than waking a thread
    CallerIfSmall,  // Caller for a read that neither blocks nor filters, or a small write; otherwise Default
};

// An RPC to register: "Job.List", or {"Job.Get", RunOn::CallerIfSmall}.
struct RpcName {
    RpcName(const char* method, RunOn thread = RunOn::Default) : name(method), run_on(thread) {}
    RpcName(std::string_view method) : name(method) {}
    std::string_view name;
    RunOn run_on = RunOn::Default;
};

class Endpoints {
 public:
    using Message = ports::ClusterPort::Message;
    using Done = ports::ClusterPort::Done;
    using Keys = std::vector<std::string>;

    Endpoints(Replica& replica, TokenResolver& resolver, WorkPool& read_pool, ports::ClusterPort& cluster);
    ~Endpoints();
    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel);
    // The answer to a write that the log entry of this index has done before; null: the method has none.
    Result<std::unique_ptr<Message>> again(const google::protobuf::MethodDescriptor& method,
                                           const Message& request, uint64_t index) const;
    std::vector<const google::protobuf::MethodDescriptor*> methods() const;
    void stop();  // what waits is answered with Cancelled, and what comes later too

    // A read: `answer` fills the response from a snapshot and says at which index it last changed. It is
    // asked again when one of `keys` changes, as long as the index is not past the caller's; an error is
    // answered at once. What does not exist is no error: the response is without it, at the index of its
    // table, so that one can wait for it to be made.
    template <class Request, class Response>
    void read(RpcName rpc, KeysFn<Request> auto keys, ReadFn<Request, Response> auto answer);
    // A read of whole tables, which is at their index: what is left in a list tells of no removal. `fill` is
    // called when there is something to answer, and before that with an empty state: what is wrong with a
    // question is said at once. It puts into the list what `scope` sees.
    template <class Request, class Response>
    void list(RpcName rpc, std::vector<TableId> tables, ListFn<Request, Response> auto fill);
    // A write. What it puts into the log has the request's id (Command.request_id), unless it does no harm
    // twice. `again` answers who sends the same once more, from the index of the entry that did it.
    template <class Request, class Response,
              RetryFn<Request, Response> Again = decltype(&only_index<Response>)>
    void write(RpcName rpc, ActFn<Request, Response> auto act, Again again = only_index<Response>);
    // Registers any other RPC: one that is not a blocking query, and that runs again if it is retried.
    template <class Request, class Response>
    void handle(RpcName rpc, ActFn<Request, Response> auto act) {
        add_handler<Request, Response>(rpc, std::move(act));
    }

    // Constructs an object that a service's handlers share. It lives as long as they do.
    template <class T, class... Args>
    T& own(Args&&... args) {
        return *static_cast<T*>(owned_.emplace_back(std::make_shared<T>(std::forward<Args>(args)...)).get());
    }

    Replica& replica() { return replica_; }
    TokenResolver& resolver() { return resolver_; }
    WorkPool& read_pool() { return read_pool_; }
    // For what another server or region has to say about an answer.
    ports::ClusterPort& cluster() { return cluster_; }
    // What the caller of a question sees who needs `right` (cluster/policy.proto) in each namespace.
    Result<ListFilter> list_filter(const cluster::QueryOptions& query, std::string_view right) const;
    Redactor redactor(const cluster::QueryOptions& query, const State& state) const {
        return {resolver_, state, query.auth_token()};
    }

 private:
    struct Waiting;
    struct Reader {
        std::function<Keys(const Message&)> keys;
        std::function<Result<uint64_t>(const Message&, const State&, Message&)> answer;
        std::unique_ptr<Message> (*make)(const Message&) = nullptr;
        const cluster::QueryOptions& (*query)(const Message&) = nullptr;
        cluster::QueryMeta& (*meta)(Message&) = nullptr;
        std::vector<TableId> tables;  // of a list
        bool one_row = false;
        WorkPool* pool = nullptr;
    };
    struct Writer {
        WorkPool* pool = nullptr;  // null: the caller's thread
        std::function<void(std::shared_ptr<const Message>, Done)> act;
        std::function<Result<std::unique_ptr<Message>>(const Message&, const State&, uint64_t index)> again;
        bool at_once = false;
    };

    template <class Request, class Response>
    Reader& add_query(RpcName rpc);
    template <class Request, class Response>
    Writer& add_handler(RpcName rpc, ActFn<Request, Response> auto act);
    using Fill = std::function<Status(const Message&, const State&, const ListFilter&, Message&)>;
    Reader& add_reader(RpcName rpc);
    void make_list(Reader& reader, std::string_view name, std::vector<TableId> tables, Fill fill);
    Writer& add_writer(RpcName rpc, const google::protobuf::Descriptor* request_type);
    bool is_small(const Reader& reader, const cluster::QueryOptions& query) const;
    void run(const std::shared_ptr<Waiting>& waiting);
    void finish(const std::shared_ptr<Waiting>& waiting, Result<std::unique_ptr<Message>> result);

    Replica& replica_;
    TokenResolver& resolver_;
    WorkPool& read_pool_;
    ports::ClusterPort& cluster_;
    std::vector<std::shared_ptr<void>> owned_;
    std::unordered_map<const google::protobuf::MethodDescriptor*, Reader> readers_;
    std::unordered_map<const google::protobuf::MethodDescriptor*, Writer> writers_;
    std::mutex mutex_;
    bool stopped_ = false;
    uint64_t next_read_ = 0;
    std::unordered_map<uint64_t, std::shared_ptr<Waiting>> waiting_;  // by sequence number
};

template <class Options>
std::string namespace_of(const Options& options) {
    return options.namespace_().empty() ? "default" : options.namespace_();
}

// Of a method, as cluster.proto says it.
const std::string& capability_of(std::string_view method);

// ---- templates
// They avoid make_unique, which would instantiate unique_ptr for each response type.

template <class Response>
std::function<void(Result<Response>)> typed_callback(Endpoints::Done done) {
    return [done = std::move(done)](Result<Response> result) {
        if (!result) return done(std::move(result).error());
        done(std::unique_ptr<Endpoints::Message>(new Response(std::move(*result))));
    };
}

template <class Request, class Response>
Endpoints::Reader& Endpoints::add_query(RpcName rpc) {
    Reader& reader = add_reader(rpc);
    reader.make = [](const Message&) { return std::unique_ptr<Message>(new Response); };
    reader.query = [](const Message& m) -> const cluster::QueryOptions& {
        return static_cast<const Request&>(m).query();
    };
    reader.meta = [](Message& m) -> cluster::QueryMeta& { return *static_cast<Response&>(m).mutable_meta(); };
    return reader;
}

template <class Request, class Response>
void Endpoints::read(RpcName rpc, KeysFn<Request> auto keys, ReadFn<Request, Response> auto answer) {
    Reader& reader = add_query<Request, Response>(rpc);
    reader.keys = [keys = std::move(keys)](const Message& m) { return keys(static_cast<const Request&>(m)); };
    reader.answer = [answer = std::move(answer)](const Message& m, const State& state, Message& out) {
        return answer(static_cast<const Request&>(m), state, static_cast<Response&>(out));
    };
}

inline uint64_t index_of(const State& state, const std::vector<TableId>& tables) {
    uint64_t index = 0;
    for (const auto table : tables) index = std::max(index, state.table(table));
    return index;
}

template <class Request, class Response>
void Endpoints::list(RpcName rpc, std::vector<TableId> tables, ListFn<Request, Response> auto fill) {
    make_list(
        add_query<Request, Response>(rpc), rpc.name, std::move(tables),
        [fill = std::move(fill)](const Message& m, const State& state, const ListFilter& seen, Message& out) {
            return fill(static_cast<const Request&>(m), state, seen, static_cast<Response&>(out));
        });
}

template <class Request, class Response>
Endpoints::Writer& Endpoints::add_handler(RpcName rpc, ActFn<Request, Response> auto act) {
    // Naming the type also makes the linker keep the file that declares the method.
    Writer& writer = add_writer(rpc, Request::descriptor());
    writer.act = [act = std::move(act)](std::shared_ptr<const Message> request, Done done) {
        act(std::static_pointer_cast<const Request>(request), typed_callback<Response>(std::move(done)));
    };
    return writer;
}

template <class Request, class Response, RetryFn<Request, Response> Again>
void Endpoints::write(RpcName rpc, ActFn<Request, Response> auto act, Again again) {
    add_handler<Request, Response>(rpc, std::move(act)).again =
        [again = std::move(again)](const Message& request, const State& state,
                                   uint64_t index) -> Result<std::unique_ptr<Message>> {
        Result<Response> response = again(static_cast<const Request&>(request), state, index);
        if (!response) return std::move(response).error();
        return std::unique_ptr<Message>(new Response(std::move(*response)));
    };
}

}  // namespace drover::server
