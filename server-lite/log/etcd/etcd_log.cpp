// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/etcd/etcd_log.h"

#include "base/files.h"
#include "base/log.h"
#include "server-lite/log/etcd/errors.h"

namespace drover::server::etcd {
namespace {

constexpr size_t kCommandBytesMax = 64u << 20;
constexpr size_t kQueueBytesMax = 256u << 20;
constexpr int64_t kLookNs = 250 * kMillisecond;  // whether the lease still holds
constexpr int64_t kRestNs = 200 * kMillisecond;

}  // namespace

EtcdLog::EtcdLog(EtcdLogOptions options, Runtime& runtime, raft::StateMachine& machine)
    : options_(std::move(options)),
      keys_{options_.prefix + "/"},
      run_(runtime.new_uuid()),
      runtime_(runtime),
      machine_(machine),
      thread_(runtime),
      watcher_(runtime.pool(1)),
      snapshotter_(runtime.pool(1)) {}

EtcdLog::~EtcdLog() {
    stop();
}

Result<std::unique_ptr<EtcdLog>> EtcdLog::open(EtcdLogOptions options, Runtime& runtime,
                                               raft::StateMachine& machine) {
    std::unique_ptr<EtcdLog> log(new EtcdLog(std::move(options), runtime, machine));
    DROVER_TRY(log->client_, Client::open(log->options_.client));
    log->lease_ = std::make_unique<Lease>(*log->client_, runtime);
    DROVER_TRY(const auto known, log->recall());
    log->self_ = {known.id, "", true};
    log->cluster_ = known.cluster;
    const int64_t end = runtime.mono_now() + log->options_.patience_ns;
    for (;;) {
        auto loaded = log->load();
        if (loaded) break;
        const bool again =
            loaded.error().code() == Code::Unavailable || loaded.error().code() == Code::OutOfRange;
        if (!again || runtime.mono_now() > end) return std::move(loaded).error();
        std::mutex nobody;
        std::unique_lock lock(nobody);
        std::condition_variable().wait_for(lock, std::chrono::nanoseconds(kRestNs));
    }
    log->publish();
    return log;
}

void EtcdLog::start(std::string address, raft::Leadership& leadership) {
    self_.address = std::move(address);
    leadership_ = &leadership;
    thread_.start(
        [this] {
            work();
            return rest();
        },
        [this] { end(); });
}

void EtcdLog::stop() {
    if (client_) client_->stop();  // the thread may wait for it
    if (!thread_.stop()) return;
    watcher_->stop();
    snapshotter_->stop();
    if (!lease_) return;
    lease_->stop();
    lease_->give_back();  // another one can take over at once
}

int64_t EtcdLog::rest() const {
    if (const int64_t rests = rests_until_ - runtime_.mono_now(); rests > 0) return rests;
    return writing_.empty() ? kLookNs : 0;
}

void EtcdLog::end() {
    const auto why = *thread_.gave_up();
    for (auto& done : std::exchange(reads_, {})) done(why);
    if (transfer_) std::exchange(transfer_, std::nullopt)->done(why);
    end_term(why);
    store_applied_index(false);
}

void EtcdLog::work() {
    if (fence_ != 0 && !lease_->held()) end_term(leadership_lost());  // others may have taken over
    Status status;
    if (runtime_.mono_now() >= rests_until_) {
        status = connect();
        if (status && fence_ == 0) status = campaign();
        if (status) status = answer_reads();
        if (status && fence_ != 0) status = write();
        if (status && said_) log::info(kEtcdComponent, "etcd answers again");
        if (status) said_ = false;
        if (!status) failed(status.error());
    }
    for (auto& done : std::exchange(reads_, {})) done(Error(Code::Unavailable, "etcd does not answer"));
    store_applied_index(true);
    if (status) maybe_snapshot();
}

// What can be read by nobody, or only by a newer release, must not be passed over: this server's state would
// part from that of the others.
void EtcdLog::failed(const Error& why) {
    if (why.code() == Code::Cancelled) return;                // by stop()
    if (why.code() == Code::NotFound) return lease_->drop();  // etcd has ended it
    const bool fatal = why.code() == Code::DataLoss || why.code() == Code::Unimplemented;
    if (fatal) {
        log::error(kEtcdComponent, "this server takes no part in its cluster until a restart",
                   {{"error", why.message()}});
        thread_.give_up(make_error(Code::Unavailable,
                                   "the server's log failed and takes no writes until a restart: {}",
                                   why.message()));
        end_watch();
        end_term(Error(Code::Internal, why.message()));  // what was proposed may be in the log
        lease_->give_back();
        for (auto& done : std::exchange(reads_, {})) done(*thread_.gave_up());
    } else if (!std::exchange(said_, true)) {
        log::warn(kEtcdComponent, "etcd does not do what it is asked for", {{"error", why.message()}});
    }
    rests_until_ = runtime_.mono_now() + kRestNs;
}

Status EtcdLog::connect() {
    if (!lease_->held()) {
        DROVER_CHECK(lease_->grant());
        registered_revision_ = 0;
    }
    if (watch_ == 0) {
        DROVER_CHECK(catch_up());
        watch();
        publish();
    }
    return registered_revision_ != 0 ? Status() : register_server();
}

Status EtcdLog::register_server() {
    // Killed a moment ago, it still has its old lease, and perhaps leads with it.
    if (const auto past = servers_.find(self_.id);
        past != servers_.end() && past->second.lease != lease_->id())
        DROVER_CHECK(lease_->end(past->second.lease));
    Held self{self_, run_, lease_->id()};
    rpc::TxnRequest txn;
    *txn.add_compare() = unchanged(keys_.server(self_.id), 0);
    put(txn, keys_.server(self_.id), value_of(self), self.lease);
    get(*txn.add_failure(), keys_.server(self_.id));
    DROVER_TRY(const auto registered, client_->call(txn));
    self.revision = registered.header().revision();
    if (!registered.succeeded()) {
        const auto& there = registered.responses(0).response_range();
        if (there.kvs_size() == 0) return Error(Code::Unavailable, "this server was being forgotten");
        self = held(there.kvs(0));
        if (self.run != run_) return copied(self);
    }
    registered_revision_ = self.revision;
    servers_[self_.id] = std::move(self);
    publish();
    return {};
}

// Of the two one goes on.
Error EtcdLog::copied(const Held& other) const {
    return make_error(
        Code::DataLoss,
        "another server at {} has the id of this one ({}): one of their data directories is a copy. "
        "Delete {} on one of them",
        other.peer.address, self_.id, name_file(options_.dir));
}

EtcdLog::Held EtcdLog::held(const rpc::KeyValue& key) {
    etcdlog::Server server;
    (void)server.ParseFromString(key.value());  // whatever it says, the key is taken
    return {{server.id(), server.address(), true}, server.run(), key.lease(), key.mod_revision()};
}

std::string EtcdLog::value_of(const Held& server) {
    etcdlog::Server value;
    value.set_id(server.peer.id);
    value.set_address(server.peer.address);
    value.set_run(server.run);
    return value.SerializeAsString();
}

void EtcdLog::propose(std::string command, uint64_t term, Done done) {
    if (command.size() > kCommandBytesMax)
        return done(make_error(Code::ResourceExhausted, "the request is too large: {} bytes, the limit is {}",
                               command.size(), kCommandBytesMax));
    auto shared = std::make_shared<std::string>(std::move(command));
    const auto leads = [term](uint64_t now) -> Status {
        if (now != 0 && (term == 0 || term == now)) return {};
        return make_error(Code::Unavailable, "this server does not lead{}",
                          term == 0 ? "" : fmt::format(" in term {}", term));
    };
    if (auto led = leads(accepts_); !led) return done(std::move(led).error());
    thread_.ask(std::move(done), [this, shared, leads](Done answer) {
        if (auto led = leads(leading_); !led) return answer(std::move(led).error());
        if (writing_bytes_ > kQueueBytesMax)
            return answer(Error(Code::ResourceExhausted, "too many writes are waiting"));
        add({std::move(*shared), std::move(answer)});
    });
}

void EtcdLog::barrier(Done done) {
    thread_.ask(std::move(done), [this](Done answer) { reads_.push_back(std::move(answer)); });
}

void EtcdLog::bootstrap(std::vector<raft::Peer> /*peers*/, Done done) {
    done(Error(Code::FailedPrecondition, "a cluster with its log in etcd is founded by its first server"));
}

void EtcdLog::set_peer(raft::Peer peer, Done done) {
    for (const auto& known : peers())
        if (known == peer) return barrier(std::move(done));
    done(make_error(Code::FailedPrecondition,
                    "{} takes part when it is started with the same etcd: nobody else can bring it in",
                    peer.id));
}

void EtcdLog::remove_peer(std::string id, Done done) {
    for (const auto& known : peers())
        if (known.id == id)
            return done(make_error(
                Code::FailedPrecondition,
                "{} at {} takes part as long as it runs, and is forgotten some seconds later: stop it", id,
                known.address));
    done(make_error(Code::NotFound, "{} is not a server of this cluster", id));
}

void EtcdLog::transfer(std::string id, Done done) {
    thread_.ask(std::move(done),
                [this, id = std::move(id)](Done answer) { hand_over(id, std::move(answer)); });
}

void EtcdLog::publish() {
    raft::Standing now;
    now.id = self_.id;
    now.term = term_;
    now.role = leading_ != 0 ? raft::Role::Leader
               : fence_ != 0 ? raft::Role::Candidate
                             : raft::Role::Follower;
    if (leader_ && !thread_.gave_up()) now.leader = leader_->peer;
    now.last_index = now.commit_index = now.applied_index = index_;
    now.snapshot_index = snapshot_.index();
    if (const auto& failed = thread_.gave_up()) now.failure = failed->message();
    std::vector<raft::Peer> peers;
    for (const auto& [id, server] : servers_) peers.push_back(server.peer);
    const std::lock_guard lock(mutex_);
    standing_ = std::move(now);
    peers_ = std::move(peers);
}

raft::Standing EtcdLog::standing() const {
    const std::lock_guard lock(mutex_);
    auto now = standing_;
    thread_.report_stall(now);
    if (now.role == raft::Role::Leader) return now;
    now.last_contact_ns = runtime_.mono_now() - lease_->last_contact();
    if (!lease_->held()) now.leader.reset();  // nobody knows who leads without etcd
    return now;
}

std::vector<raft::Peer> EtcdLog::peers() const {
    const std::lock_guard lock(mutex_);
    return peers_;
}

}  // namespace drover::server::etcd
