// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/etcd/etcd_log.h"

#include "base/files.h"
#include "base/log.h"
#include "server-lite/log/etcd/errors.h"

namespace drover::server::etcd {
namespace {

constexpr size_t kCommandBytesMax = 64u << 20;
constexpr size_t kQueueBytesMax = 256u << 20;
constexpr int64_t kLeaseCheckNs = 250 * kMillisecond;
constexpr int64_t kRetryDelayNs = 200 * kMillisecond;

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
    DROVER_TRY(const auto known, log->read_identity());
    log->self_ = {known.id, "", true};
    log->cluster_ = known.cluster;
    const int64_t end = runtime.mono_now() + log->options_.connect_timeout_ns;
    for (;;) {
        auto loaded = log->load();
        if (loaded) break;
        const bool again =
            loaded.error().code() == Code::Unavailable || loaded.error().code() == Code::OutOfRange;
        if (!again || runtime.mono_now() > end) return std::move(loaded).error();
        std::mutex unused;
        std::unique_lock lock(unused);
        std::condition_variable().wait_for(lock, std::chrono::nanoseconds(kRetryDelayNs));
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
            return idle_ns();
        },
        [this] { end(); });
}

void EtcdLog::stop() {
    if (client_) client_->stop();  // cancels any etcd call that blocks thread_
    if (!thread_.stop()) return;
    watcher_->stop();
    snapshotter_->stop();
    if (!lease_) return;
    lease_->stop();
    lease_->release();  // lets another server take over immediately
}

int64_t EtcdLog::idle_ns() const {
    if (const int64_t remaining = retry_at_ - runtime_.mono_now(); remaining > 0) return remaining;
    return writing_.empty() ? kLeaseCheckNs : 0;
}

void EtcdLog::end() {
    const auto why = *thread_.failure();
    for (auto& done : std::exchange(reads_, {})) done(why);
    if (transfer_) std::exchange(transfer_, std::nullopt)->done(why);
    end_term(why);
    store_applied_index(false);
}

void EtcdLog::work() {
    if (fence_ != 0 && !lease_->held()) end_term(leadership_lost());  // another server may lead by now
    Status status;
    if (runtime_.mono_now() >= retry_at_) {
        status = connect();
        if (status && fence_ == 0) status = campaign();
        if (status) status = answer_reads();
        if (status && fence_ != 0) status = write();
        if (status && failure_logged_) log::info(kEtcdComponent, "etcd is available again");
        if (status) failure_logged_ = false;
        if (!status) handle_error(status.error());
    }
    for (auto& done : std::exchange(reads_, {})) done(Error(Code::Unavailable, "etcd is not responding"));
    store_applied_index(true);
    if (status) maybe_snapshot();
}

// Damaged data, or data from a newer release, is fatal: skipping it would make this server's state diverge.
// Other errors are retried.
void EtcdLog::handle_error(const Error& why) {
    if (why.code() == Code::Cancelled) return;                // stop() was called
    if (why.code() == Code::NotFound) return lease_->drop();  // the lease has expired
    const bool fatal = why.code() == Code::DataLoss || why.code() == Code::Unimplemented;
    if (fatal) {
        log::error(kEtcdComponent, "the log has failed: this server is out of service until it is restarted",
                   {{"error", why.message()}});
        thread_.fail(make_error(Code::Unavailable,
                                "the server's log failed and accepts no writes until a restart: {}",
                                why.message()));
        end_watch();
        end_term(Error(Code::Internal, why.message()));  // pending proposals may still have been stored
        lease_->release();
        for (auto& done : std::exchange(reads_, {})) done(*thread_.failure());
    } else if (!std::exchange(failure_logged_, true)) {
        log::warn(kEtcdComponent, "etcd request failed", {{"error", why.message()}});
    }
    retry_at_ = runtime_.mono_now() + kRetryDelayNs;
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
    // After a crash and a quick restart, the previous process's lease may still exist and hold the leader
    // key.
    if (const auto past = servers_.find(self_.id);
        past != servers_.end() && past->second.lease != lease_->id())
        DROVER_CHECK(lease_->revoke(past->second.lease));
    Registration self{self_, run_, lease_->id()};
    rpc::TxnRequest txn;
    *txn.add_compare() = unchanged(keys_.server(self_.id), 0);
    put(txn, keys_.server(self_.id), value_of(self), self.lease);
    get(*txn.add_failure(), keys_.server(self_.id));
    DROVER_TRY(const auto registered, client_->call(txn));
    self.revision = registered.header().revision();
    if (!registered.succeeded()) {
        const auto& there = registered.responses(0).response_range();
        if (there.kvs_size() == 0)
            return Error(Code::Unavailable, "this server's previous registration is expiring");
        self = held(there.kvs(0));
        if (self.run != run_) return duplicate_id_error(self);
    }
    registered_revision_ = self.revision;
    servers_[self_.id] = std::move(self);
    publish();
    return {};
}

// Returns the error for two servers with the same ID. The error is fatal for this server, which noticed the
// duplicate; the other server continues.
Error EtcdLog::duplicate_id_error(const Registration& other) const {
    return make_error(Code::DataLoss,
                      "another server at {} has the same ID as this one ({}): one of their data directories "
                      "is a copy. Delete {} on one of them",
                      other.peer.address, self_.id, identity_file(options_.dir));
}

EtcdLog::Registration EtcdLog::held(const rpc::KeyValue& key) {
    etcdlog::Server server;
    // Ignore parse errors: the key counts as taken even if its value is unreadable.
    (void)server.ParseFromString(key.value());
    return {{server.id(), server.address(), true}, server.run(), key.lease(), key.mod_revision()};
}

std::string EtcdLog::value_of(const Registration& server) {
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
        return make_error(Code::Unavailable, "this server is not the leader{}",
                          term == 0 ? "" : fmt::format(" in term {}", term));
    };
    if (auto led = leads(accepting_term_); !led) return done(std::move(led).error());
    thread_.request(std::move(done), [this, shared, leads](Done answer) {
        if (auto led = leads(leading_); !led) return answer(std::move(led).error());
        if (writing_bytes_ > kQueueBytesMax)
            return answer(Error(Code::ResourceExhausted, "too many writes are waiting"));
        add({std::move(*shared), std::move(answer)});
    });
}

void EtcdLog::barrier(Done done) {
    thread_.request(std::move(done), [this](Done answer) { reads_.push_back(std::move(answer)); });
}

void EtcdLog::bootstrap(std::vector<raft::Peer> /*peers*/, Done done) {
    done(Error(Code::FailedPrecondition, "with etcd, the first server bootstraps the cluster"));
}

void EtcdLog::set_peer(raft::Peer peer, Done done) {
    for (const auto& known : peers())
        if (known == peer) return barrier(std::move(done));
    done(make_error(Code::FailedPrecondition,
                    "cannot add {}: a server joins by starting with the same etcd configuration", peer.id));
}

void EtcdLog::remove_peer(std::string id, Done done) {
    for (const auto& known : peers())
        if (known.id == id)
            return done(
                make_error(Code::FailedPrecondition,
                           "{} at {} is a member while it runs: stop it, and it is removed within seconds",
                           id, known.address));
    done(make_error(Code::NotFound, "{} is not a server of this cluster", id));
}

void EtcdLog::transfer(std::string id, Done done) {
    thread_.request(std::move(done),
                    [this, id = std::move(id)](Done answer) { start_transfer(id, std::move(answer)); });
}

void EtcdLog::publish() {
    raft::Standing now;
    now.id = self_.id;
    now.term = term_;
    now.role = leading_ != 0 ? raft::Role::Leader
               : fence_ != 0 ? raft::Role::Candidate
                             : raft::Role::Follower;
    if (leader_ && !thread_.failure()) now.leader = leader_->peer;
    now.last_index = now.commit_index = now.applied_index = index_;
    now.snapshot_index = snapshot_.index();
    now.rolled_back_at = rolled_back_at_;
    if (const auto& failed = thread_.failure()) now.failure = failed->message();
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
    if (!lease_->held()) now.leader.reset();  // the leader is unknown while etcd is unreachable
    return now;
}

std::vector<raft::Peer> EtcdLog::peers() const {
    const std::lock_guard lock(mutex_);
    return peers_;
}

}  // namespace drover::server::etcd
