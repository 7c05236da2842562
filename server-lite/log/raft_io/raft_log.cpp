// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/raft_io/raft_log.h"

#include <algorithm>

#include "base/log.h"

namespace drover::server::raft {
namespace {

// What is committed now is told with the entries that come until then.
constexpr int64_t kNewsLaterNs = 2'000'000;
constexpr int64_t kWatermarkSyncNs = 1'000'000'000;

Error lost() {
    return {Code::Cancelled, "leadership was lost"};
}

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
    // The first release's log has no members: it is that of a server alone.
    if (used && stored.snapshot.members.empty() && named == stored.entries.rend())
        stored.snapshot.members = {log->self_};
    // What the only voter has on its disk is committed, once it is sure to be the only one.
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
        return with_repair_advice(make_error(Code::DataLoss,
                                             "{} is a copy from when this server was the only voter, but "
                                             "bootstrap_expect is not 1, so it might lead a second cluster",
                                             log->options_.dir));
    return log;
}

// What is known to be committed is applied before the server begins to serve.
Status RaftLog::open_core(Stored stored) {
    Options options;
    options.id = self_.id;
    options.random = [this](uint32_t below) { return static_cast<uint32_t>(runtime_.random() % below); };
    options.nonce = [this] { return runtime_.random() | 1U; };
    options.heartbeat_ticks = 2;
    options.trailing_entries = options_.trailing_entries;
    core_.emplace(std::move(options), std::move(stored));
    for (todo_ = core_->ready(); !todo_->empty(); todo_ = core_->ready()) {
        DROVER_CHECK(store_todo());
        DROVER_CHECK(apply());
        core_->advance();
    }
    todo_.reset();
    publish();
    return {};
}

// Each founder stores the same first entry. The term is a new one: in the last, this server may have voted.
Status RaftLog::found(Members members) {
    std::sort(members.begin(), members.end(), [](const auto& a, const auto& b) { return a.id < b.id; });
    Ready first;
    first.entries = {Core::first_entry(std::move(members))};
    first.state = HardState{core_->term() + 1, {}, 0};
    DROVER_CHECK(store_->write(first, false));
    return open_core({*first.state, {}, first.entries, true});
}

// Then there is nobody to hear from, and no time passes for the core.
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
        if (auto founded = found({self_}); !founded) give_up(founded.error());
    // Nobody else could lead a server alone: it does when this returns.
    if (alone() && !thread_.gave_up()) {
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

// One at a time: a thread that was busy for several has not listened meanwhile either. publish() asks for the
// next.
void RaftLog::schedule_tick() {
    timers_->schedule(runtime_.mono_now() + options_.tick_ns, [this] {
        thread_.post([this] {
            ticks_ = false;
            if (thread_.gave_up()) return;
            core_->tick();
            report_unreachable();
        });
    });
}

int64_t RaftLog::turn() {
    const int64_t now = runtime_.mono_now();
    work(tell_at_ != 0 && now >= tell_at_);
    const bool waits = !thread_.gave_up() && !todo_ && core_->has_news();
    // More entries bring the news along, to each follower with the eighth at the latest.
    const bool more = std::exchange(last_seen_, core_->log().last_index()) != core_->log().last_index();
    tell_at_ = !waits ? 0 : tell_at_ == 0 || more ? now + kNewsLaterNs : tell_at_;
    return waits ? std::max<int64_t>(tell_at_ - now, 0) : LogThread::kNoHurry;
}

void RaftLog::work(bool news) {
    report_recovery();
    for (;;) {
        if (!todo_) {
            todo_ = core_->ready(news);
            if (todo_->empty()) break;
            send(todo_->at_once);
        }
        if (!write()) return;
        send(todo_->messages);
        if (auto applied = apply(); !applied) return give_up(applied.error());
        if (todo_->piece && todo_->piece->last && !accept_incoming_snapshot())
            core_->refuse_snapshot();
        else
            core_->advance();
        todo_.reset();
        follow_leadership();
    }
    todo_.reset();
    follow_leadership();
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

// On another thread, so that a write costs one sync and not two.
void RaftLog::sync_watermark_later() {
    if (!store_->stores() || sync_scheduled_.exchange(true)) return;
    timers_->schedule(runtime_.mono_now() + kWatermarkSyncNs, [this] {
        snapshotter_->post([this] {
            sync_scheduled_ = false;
            store_->sync_watermark();
        });
    });
}

// False: there is no room. What waits is told so, and the same write is tried again with the next event.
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
        give_up(std::move(status).error());
        return false;
    }
    if (!std::exchange(full_, true))
        log::warn(kRaftComponent, "there is no room for the log", {{"error", status.error().message()}});
    const Error no_room(Code::Internal, status.error().message());
    for (auto& [index, waiting] : std::exchange(waiting_, {})) waiting.done(no_room);
    for (auto& [ticket, done] : std::exchange(reads_, {})) done(no_room);
    follow_leadership();  // who has no room is soon followed by nobody
    return false;
}

// After a failed write nobody knows what is on the disk, and an entry that cannot be applied would make this
// server different from all others: they go on without it.
void RaftLog::give_up(const Error& error) {
    log::error(kRaftComponent, "this server takes no part in its cluster until a restart",
               {{"error", error.message()}});
    thread_.give_up(make_error(Code::Unavailable,
                               "the server's log failed and takes no writes until a restart: {}",
                               error.message()));
    for (auto& [index, waiting] : std::exchange(waiting_, {}))
        waiting.done(Error(Code::Internal, error.message()));
    end_term();
}

void RaftLog::receive(const std::string& address, Message message) {
    if (thread_.gave_up() || message.to != self_.id) return;  // another server had this address before
    if (auto believed = believe(address, message); !believed) {
        if (refused_.size() >= kSpeakersMax) refused_.clear();
        if (refused_.insert(address + believed.error().message()).second)
            log::warn(kRaftComponent, "a server is not listened to",
                      {{"address", address}, {"reason", believed.error().message()}});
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
        if (auto* piece = std::get_if<InstallSnapshot>(&message.body); piece && !fill_piece(*piece)) continue;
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
        else if (found)  // and there was room all along
            found.mapped()(Error(Code::Unavailable, "this server cannot prove that it leads"));
    }
    answer_reads();
    return {};
}

void RaftLog::answer(const Entry& entry, Status result) {
    auto found = waiting_.extract(entry.index);
    if (!found) return;
    if (found.mapped().term != entry.term)
        found.mapped().done(lost());
    else if (result)
        found.mapped().done(entry.index);
    else
        found.mapped().done(std::move(result).error());
}

void RaftLog::answer_reads() {
    while (!ready_reads_.empty() && ready_reads_.begin()->first <= applied_)
        ready_reads_.extract(ready_reads_.begin()).mapped()(applied_);
}

void RaftLog::follow_leadership() {
    const bool leads = core_->role() == Role::Leader;
    if (leading_ != 0 && (!leads || core_->term() != leading_)) end_term();
    if (leads && leading_ == 0 && leadership_ && applied_ >= core_->term_start()) {
        leading_ = core_->term();
        // Others must find each server where it is now.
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
            done(make_error(Code::Unavailable, "{} did not take over; this server leads on", to));
        else if (core_->leader().empty())
            transfer_ = {to, std::move(done)};  // the election is not over
        else if (to.empty() || core_->leader() == to)
            done(applied_);
        else
            done(make_error(Code::Unavailable, "another server leads now: {}", core_->leader()));
    }
    publish();
}

// Whatever is asked of a leader ends with its term.
void RaftLog::end_term() {
    const auto& why = thread_.gave_up();
    for (auto& [index, waiting] : std::exchange(waiting_, {})) waiting.done(why ? *why : lost());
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
    now.role = leading_ != 0                      ? Role::Leader
               : core_->role() == Role::Candidate ? Role::Candidate
                                                  : Role::Follower;
    if (!thread_.gave_up() && !core_->leader().empty()) now.leader = peer(core_->leader());
    now.last_contact_ns = leading_ != 0 ? 0 : contact_;
    now.last_index = core_->log().last_index();
    now.commit_index = core_->commit();
    now.applied_index = applied_;
    now.snapshot_index = core_->snapshot_index();
    if (full_) now.failure = "the disk of the server's log is full";
    if (const auto& failed = thread_.gave_up()) now.failure = failed->message();
    std::vector<Peer> peers;
    for (const auto& member : core_->log().members()) peers.push_back(peer(member.id));
    if (leadership_ && (full_ || !leads_alone()) && !std::exchange(ticks_, true)) schedule_tick();
    const std::lock_guard lock(mutex_);
    standing_ = std::move(now);
    peers_ = std::move(peers);
}

}  // namespace drover::server::raft
