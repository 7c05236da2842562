// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/raft_io/raft_log.h"

#include <algorithm>

#include "base/log.h"
#include "server-lite/log/leadership_lost.h"

namespace drover::server::raft {
namespace {

// How long a new commit index may wait to piggyback on further entries.
constexpr int64_t kFlushDelayNs = 2'000'000;
constexpr int64_t kWatermarkSyncNs = 1'000'000'000;

}  // namespace

RaftLog::RaftLog(RaftLogOptions options, Runtime& runtime, Network* network, StateMachine& machine)
    : options_(std::move(options)),
      runtime_(runtime),
      network_(network),
      machine_(machine),
      thread_(runtime),
      snapshotter_(runtime.pool(1)),
      timers_(runtime.timers()) {}

RaftLog::~RaftLog() {
    stop();
}

Result<std::unique_ptr<RaftLog>> RaftLog::open(RaftLogOptions options, Runtime& runtime, Network* network,
                                               StateMachine& machine) {
    std::unique_ptr<RaftLog> log(new RaftLog(std::move(options), runtime, network, machine));
    DROVER_TRY(log->store_, RaftStore::open(log->options_.dir, runtime.new_uuid()));
    log->self_ = {log->store_->id(), "", true};
    auto stored = log->store_->take_stored();
    const bool used = stored.snapshot.index > 0 || !stored.entries.empty();
    const auto named =
        std::find_if(stored.entries.rbegin(), stored.entries.rend(),
                     [](const LogEntry& entry) { return entry.kind == LogEntry::Kind::Members; });
    // The first release stored no members, because it supported only one server.
    if (used && stored.snapshot.members.empty() && named == stored.entries.rend())
        stored.snapshot.members = {log->self_};
    // If this server is the only voter in a committed configuration, all its stored entries are committed.
    const auto& members = named == stored.entries.rend() ? stored.snapshot.members : named->members;
    const uint64_t since = named == stored.entries.rend() ? 0 : named->index;
    if (members.size() == 1 && members[0].id == log->self_.id &&
        since <= std::max({uint64_t{1}, stored.state.commit, stored.snapshot.index}))
        stored.state.commit = UINT64_MAX;
    if (stored.snapshot.index > 0)
        if (auto restored = log->store_->restore(machine); !restored)
            return with_repair_advice(std::move(restored).error());
    log->applied_ = log->snapshot_tried_ = stored.snapshot.index;
    log->snapshot_bytes_ = log->store_->snapshot_bytes();
    DROVER_CHECK(log->open_core(std::move(stored)));
    if (log->core_->recovering() && log->alone() && log->options_.expects_peers)
        return with_repair_advice(
            make_error(Code::DataLoss,
                       "{} is a copy from when this server was the only voter, but "
                       "bootstrap_expect is not 1, so it might lead a second cluster. "
                       "If it is still the only server, set server.bootstrap_expect = 1 for one start",
                       log->options_.dir));
    return log;
}

// Creates the core, and applies the entries known to be committed before the server starts serving.
Status RaftLog::open_core(Stored stored) {
    Options options;
    options.id = self_.id;
    options.random = [this](uint32_t below) { return static_cast<uint32_t>(runtime_.random() % below); };
    options.nonce = [this] { return runtime_.random() | 1U; };
    options.heartbeat_ticks = 2;
    options.trailing_entries = options_.trailing_entries;
    options.trailing_bytes_max = std::min<uint64_t>(options.trailing_bytes_max, options_.memory_bytes / 4);
    core_.emplace(std::move(options), std::move(stored));
    for (todo_ = core_->ready(); !todo_->empty(); todo_ = core_->ready()) {
        DROVER_CHECK(store_todo());
        DROVER_CHECK(apply());
        core_->advance();
    }
    todo_.reset();
    if (core_->recovering() && alone()) rolled_back_at_ = runtime_.unix_now();  // the only log is a copy
    publish();
    return {};
}

// Writes the log's first entry, which is the same on all initial servers. Also starts a new term, since this
// server may already have voted in the current one.
Status RaftLog::bootstrap_log(Members members) {
    std::sort(members.begin(), members.end(), [](const auto& a, const auto& b) { return a.id < b.id; });
    Ready first;
    first.entries = {RaftCore::first_entry(std::move(members))};
    first.state = HardState{core_->term() + 1, {}, 0};
    DROVER_CHECK(store_->write(first, false));
    return open_core({*first.state, {}, first.entries, true});
}

// Whether this server is the leader and the only member. In that case it needs no Raft ticks.
bool RaftLog::leads_alone() const {
    return leading_ != 0 && core_->log().members().size() == 1;
}

bool RaftLog::alone() const {
    const auto& members = core_->log().members();
    return std::any_of(members.begin(), members.end(),
                       [&](const Peer& m) { return m.voter && m.id == self_.id; }) &&
           std::none_of(members.begin(), members.end(),
                        [&](const Peer& m) { return m.voter && m.id != self_.id; });
}

void RaftLog::start(std::string address, Leadership& leadership) {
    self_.address = std::move(address);
    leadership_ = &leadership;
    if (network_)
        network_->start(self_.address, [this](std::string from, Message message) {
            thread_.post([this, from = std::move(from),
                          message = std::move(message)]() mutable { receive(from, std::move(message)); },
                         LogThread::kEventsMax);
        });
    if (options_.bootstraps && core_->log().last_index() == 0)
        if (auto created = bootstrap_log({self_}); !created) fail(created.error());
    // A sole voter elects itself before start() returns.
    if (alone() && !thread_.failure()) {
        for (int i = 0; i < 20 && core_->role() == Role::Follower; ++i) core_->tick();
        work();
    }
    publish();
    thread_.start([this] { return turn(); }, [this] { end_term(); });
}

void RaftLog::stop() {
    if (!thread_.stop()) return;
    timers_->stop();
    if (network_) network_->stop();
    snapshotter_->stop();
}

// Schedules one Raft tick; publish() schedules the next. Ticks missed while the event loop was busy are
// skipped: the loop handled no heartbeats in that time either, so they could cause a needless election.
void RaftLog::schedule_tick() {
    timers_->schedule(runtime_.mono_now() + options_.tick_ns, [this] {
        thread_.post([this] {
            tick_scheduled_ = false;
            if (thread_.failure()) return;
            core_->tick();
            report_unreachable();
        });
    });
}

int64_t RaftLog::turn() {
    const int64_t now = runtime_.mono_now();
    work(flush_at_ != 0 && now >= flush_at_);
    const bool waits = !thread_.failure() && !todo_ && core_->needs_flush();
    // While new entries keep arriving, postpone the flush of messages that the Raft core has held back for
    // batching. Every follower still gets a message at least every eighth entry.
    const bool more = std::exchange(last_seen_, core_->log().last_index()) != core_->log().last_index();
    flush_at_ = !waits ? 0 : flush_at_ == 0 || more ? now + kFlushDelayNs : flush_at_;
    return waits ? std::max<int64_t>(flush_at_ - now, 0) : LogThread::kNoDeadline;
}

void RaftLog::work(bool flush) {
    report_recovery();
    for (;;) {
        if (!todo_) {
            todo_ = core_->ready(flush);
            if (todo_->empty()) break;
            send(todo_->early_messages);
        }
        if (!write()) return;
        send(todo_->messages);
        if (auto applied = apply(); !applied) return fail(applied.error());
        if (todo_->chunk && todo_->chunk->last && !accept_incoming_snapshot())
            core_->reject_snapshot();
        else
            core_->advance();
        todo_.reset();
        update_leadership();
    }
    todo_.reset();
    update_leadership();
    maybe_snapshot();
}

void RaftLog::report_recovery() {
    if (std::exchange(recovering_, core_->recovering()) == core_->recovering() || alone()) return;
    if (recovering_)
        log::warn(kRaftComponent,
                  "the log was copied or rolled back; this server does not count for a majority until it has "
                  "recovered",
                  {{"dir", options_.dir}, {"see", "docs/operating/recovery.md"}});
    else
        log::info(kRaftComponent, "the log has recovered", {{"index", core_->log().last_index()}});
}

Status RaftLog::store_todo() {
    uint64_t applied = todo_->install ? todo_->install->index : applied_;
    if (!todo_->committed.empty()) applied = todo_->committed.back().index;
    return store_->write(*todo_, core_->outdated(applied));
}

// Syncs the watermark file (watermark.h) in the background, so that a log write costs one fsync, not two.
void RaftLog::sync_watermark_later() {
    if (!store_->stores() || sync_scheduled_.exchange(true)) return;
    timers_->schedule(runtime_.mono_now() + kWatermarkSyncNs, [this] {
        snapshotter_->post([this] {
            sync_scheduled_ = false;
            store_->sync_watermark();
        });
    });
}

// Writes the pending Raft state and entries to disk, and returns false on failure. If the disk is full,
// pending requests fail and the next event retries the same write.
bool RaftLog::write() {
    Status status;
    if (options_.before_write && (todo_->state || !todo_->entries.empty())) status = options_.before_write();
    if (status) status = store_todo();
    if (status) {
        full_ = false;
        if (todo_->state) sync_watermark_later();
        return true;
    }
    if (status.error().code() != Code::ResourceExhausted) {
        fail(std::move(status).error());
        return false;
    }
    if (!std::exchange(full_, true))
        log::warn(kRaftComponent, "cannot write the Raft log: disk full",
                  {{"error", status.error().message()}});
    const Error disk_full(Code::Internal, status.error().message());
    for (auto& [index, waiting] : std::exchange(waiting_, {})) waiting.done(disk_full);
    for (auto& [ticket, done] : std::exchange(reads_, {})) done(disk_full);
    update_leadership();  // a leader with a full disk soon loses its quorum
    return false;
}

// Takes this server out of the cluster. After a failed write the disk's contents are unknown, and skipping an
// entry that cannot be applied would make the state diverge.
void RaftLog::fail(const Error& error) {
    log::error(kRaftComponent, "the log has failed: this server is out of service until it is restarted",
               {{"error", error.message()}});
    thread_.fail(make_error(Code::Unavailable,
                            "the server's log failed and accepts no writes until a restart: {}",
                            error.message()));
    for (auto& [index, waiting] : std::exchange(waiting_, {}))
        waiting.done(Error(Code::Internal, error.message()));
    end_term();
}

void RaftLog::receive(const std::string& address, Message message) {
    // A message for another server ID was meant for a server that used to have this address.
    if (thread_.failure() || message.to != self_.id) return;
    if (auto accepted = check_sender(address, message); !accepted) {
        if (refused_.size() >= kSendersMax) refused_.clear();
        if (refused_.insert(address + accepted.error().message()).second)
            log::warn(kRaftComponent, "ignoring Raft messages from a server",
                      {{"address", address}, {"reason", accepted.error().message()}});
        return;
    }
    if (std::holds_alternative<InstallSnapshot>(message.body) && runtime_.mono_now() < snapshot_retry_at_)
        return;
    const auto from = message.from;
    core_->step(std::move(message));
    if (core_->leader() == from) contact_ = runtime_.mono_now();
}

void RaftLog::send(std::vector<Message>& messages) {
    if (!network_) return;
    for (auto& message : messages) {
        if (auto* chunk = std::get_if<InstallSnapshot>(&message.body); chunk && !fill_chunk(*chunk)) continue;
        const auto to = message.to;
        network_->send(peer(to).address, std::move(message));
    }
}

Status RaftLog::apply() {
    if (todo_->install) {
        DROVER_CHECK(store_->restore(machine_));
        applied_ = snapshot_tried_ = todo_->install->index;
        snapshot_bytes_ = store_->snapshot_bytes();
        applied_bytes_ = 0;
        publish();
    }
    std::vector<Entry> entries;
    for (const auto& entry : todo_->committed)
        entries.push_back({entry.index, entry.term, entry.command ? *entry.command : std::string_view()});
    if (!entries.empty()) {
        auto results = machine_.apply(entries);
        Status unread;
        const auto& last = results.back();
        if (!last && (last.error().code() == Code::DataLoss || last.error().code() == Code::Unimplemented)) {
            unread = make_error(last.error().code(), "log {}, entry {}: {}", options_.dir,
                                entries[results.size() - 1].index, last.error().message());
            results.pop_back();
        }
        DROVER_ASSERT(!unread || results.size() == entries.size());
        applied_ = entries.front().index + results.size() - 1;
        for (const auto& entry : entries) applied_bytes_ += entry.command.size();
        publish();
        for (size_t i = 0; i < results.size(); ++i) answer(entries[i], std::move(results[i]));
        DROVER_CHECK(std::move(unread));
    }
    for (const auto& read : todo_->reads) {
        if (auto found = reads_.extract(read.ticket); found && read.index)
            ready_reads_.emplace(*read.index, std::move(found.mapped()));
        else if (found)  // a read is not found if it has already failed because the disk was full
            found.mapped()(Error(Code::Unavailable, "this server cannot confirm its leadership"));
    }
    answer_reads();
    return {};
}

void RaftLog::answer(const Entry& entry, Status result) {
    auto found = waiting_.extract(entry.index);
    if (!found) return;
    if (found.mapped().term != entry.term)
        found.mapped().done(leadership_lost());
    else if (result)
        found.mapped().done(entry.index);
    else
        found.mapped().done(std::move(result).error());
}

void RaftLog::answer_reads() {
    while (!ready_reads_.empty() && ready_reads_.begin()->first <= applied_)
        ready_reads_.extract(ready_reads_.begin()).mapped()(applied_);
}

void RaftLog::update_leadership() {
    const bool leads = core_->role() == Role::Leader;
    if (leading_ != 0 && (!leads || core_->term() != leading_)) end_term();
    if (leads && leading_ == 0 && leadership_ && applied_ >= core_->term_start()) {
        leading_ = core_->term();
        // Record each server's current address in the configuration.
        auto members = core_->log().members();
        for (auto& member : members)
            member.address = member.id == self_.id ? self_.address : peer(member.id).address;
        if (members != core_->log().members()) (void)core_->change_members(std::move(members));
        publish();
        leadership_->begin(leading_);
    }
    if (transfer_ && (!leads || !core_->transfers())) {
        auto [to, done] = *std::exchange(transfer_, std::nullopt);
        if (leads)
            done(make_error(Code::Unavailable, "{} did not take over; this server remains the leader", to));
        else if (core_->leader().empty())
            transfer_ = {to, std::move(done)};  // keep waiting until a new leader is elected
        else if (to.empty() || core_->leader() == to)
            done(applied_);
        else
            done(make_error(Code::Unavailable, "another server is now the leader: {}", core_->leader()));
    }
    publish();
}

// Fails all pending proposals, and reports the end of leadership.
void RaftLog::end_term() {
    const auto& why = thread_.failure();
    for (auto& [index, waiting] : std::exchange(waiting_, {})) waiting.done(why ? *why : leadership_lost());
    if (why) {
        for (auto& [ticket, done] : std::exchange(reads_, {})) done(*why);
        for (auto& [index, done] : std::exchange(ready_reads_, {})) done(*why);
        if (transfer_) std::exchange(transfer_, std::nullopt)->second(*why);
    }
    const bool led = std::exchange(leading_, 0) != 0;
    publish();
    if (led) leadership_->end();
}

void RaftLog::publish() {
    Standing now;
    now.id = self_.id;
    now.term = core_->term();
    now.outdated = core_->outdated(applied_);
    now.rolled_back_at = rolled_back_at_;
    now.role = leading_ != 0                      ? Role::Leader
               : core_->role() == Role::Candidate ? Role::Candidate
                                                  : Role::Follower;
    if (!thread_.failure() && !core_->leader().empty()) now.leader = peer(core_->leader());
    now.last_contact_ns = leading_ != 0 ? 0 : contact_;
    now.last_index = core_->log().last_index();
    now.commit_index = core_->commit();
    now.applied_index = applied_;
    now.snapshot_index = core_->snapshot_index();
    if (full_) now.failure = "the disk of the server's log is full";
    if (const auto& failed = thread_.failure()) now.failure = failed->message();
    std::vector<Peer> peers;
    for (const auto& member : core_->log().members()) peers.push_back(peer(member.id));
    if (leadership_ && (full_ || !leads_alone()) && !std::exchange(tick_scheduled_, true)) schedule_tick();
    const std::lock_guard lock(mutex_);
    standing_ = std::move(now);
    peers_ = std::move(peers);
}

}  // namespace drover::server::raft
