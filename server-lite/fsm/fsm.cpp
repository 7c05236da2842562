// SPDX-License-Identifier: Apache-2.0
#include "server-lite/fsm/fsm.h"

#include "base/log.h"
#include "proto/raft/command.pb.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/fsm/apply_restore.h"

namespace drover::server {

std::vector<Status> Fsm::apply(std::span<const raft::Entry> entries) {
    std::vector<Status> results;
    results.reserve(entries.size());
    Batch batch{std::make_shared<State>(*store_.snapshot()), {}};
    for (const auto& entry : entries) {
        const uint64_t before = batch.state->index;
        results.push_back(apply(batch, entry));
        const auto& result = results.back();
        if (!result &&
            (result.error().code() == Code::DataLoss || result.error().code() == Code::Unimplemented)) {
            batch.state->index = before;
            break;
        }
    }
    publish(batch);
    return results;
}

void Fsm::publish(Batch& batch) {
    store_.publish(batch.state, batch.changes);
    if (hook_) hook_(batch.changes);
}

Status Fsm::apply(Batch& batch, const raft::Entry& entry) {
    auto& state = *batch.state;
    const uint64_t index = entry.index + state.ahead;
    state.index = index;
    if (entry.command.empty()) return {};  // the log's own
    const auto proposed = proposals_.take(entry.command);
    cmd::Command parsed;
    auto& command = proposed ? *proposed : parsed;
    if (!proposed && !parsed.ParseFromArray(entry.command.data(), static_cast<int>(entry.command.size())))
        return make_error(Code::DataLoss, "cannot parse the log command");
    if (command.has_decided_on() && command.decided_on() != state.restored)
        return make_error(Code::Aborted, "a snapshot was restored after this change was prepared");
    if (command.has_restore()) return apply_restore(batch, entry.index, std::move(command));
    return apply_in_place(state, index, command, batch.changes);
}

Status Fsm::Incoming::add(const std::string& bytes) {
    auto added = reader.add(ParsedRecord(bytes));
    if (!added)
        return std::move(added).context(fmt::format("record {} of the snapshot being restored", records));
    ++records;
    return {};
}

Status Fsm::apply_restore(Batch& batch, uint64_t entry, cmd::Command command) {
    const auto& step = command.restore();
    if (step.step() == cmd::Restore::BEGIN) {
        incoming_ = Incoming{step.id(), 0, StateReader()};
        return {};
    }
    if (const auto before = batch.state->done_at(command.request_id()))
        return make_error(Code::AlreadyExists, "log entry {} has already applied this request", *before);
    if (step.rolled_back()) {
        incoming_ = Incoming{step.id(), 0, StateReader()};
        DROVER_CHECK(write_state(*batch.state, [this](std::string_view record) {
            return incoming_->reader.add(ParsedRecord(record));
        }));
    }
    if (!incoming_ || incoming_->id != step.id())
        return make_error(Code::Aborted, "another restore has started in the meantime");
    if (incoming_->records != step.before())
        return make_error(Code::Aborted, "wrong number of snapshot records: received {}, expected {}",
                          incoming_->records, step.before());
    if (step.step() == cmd::Restore::RECORDS) {
        for (const auto& bytes : step.records()) DROVER_CHECK(incoming_->add(bytes));
        return {};
    }
    publish(batch);
    // After a rollback, only the nodes know what has happened since this state.
    const StatePtr previous = step.rolled_back() ? std::make_shared<State>() : batch.state;
    const uint64_t saved_index = incoming_->reader.index(), min_index = step.min_index();
    const int64_t time = command.time();
    const auto index = std::max({batch.state->index, saved_index + 1, min_index});
    auto features = batch.state->features;  // they describe these servers, not those that saved the snapshot
    batch = {std::make_shared<State>(incoming_->reader.take(index)), {}};
    incoming_.reset();
    auto& state = *batch.state;
    state.features = std::move(features);
    state.ahead = index - entry;
    state.restored = index;
    auto status = apply_command(state, index, std::move(command), batch.changes);
    if (min_index != 0) reconcile_restored(state, *previous, saved_index, time);
    store_.restore(std::make_shared<const State>(state));
    if (restored_) restored_();
    return status;
}

std::function<Status(const raft::RecordSink&)> Fsm::capture() {
    std::function<Status(const raft::RecordSink&)> rest;
    if (incoming_)
        rest = [id = incoming_->id, records = incoming_->records,
                write = incoming_->reader.capture()](const raft::RecordSink& sink) -> Status {
            cmd::SnapshotRecord mark;
            mark.mutable_restoring()->set_id(id);
            mark.mutable_restoring()->set_records(records);
            DROVER_CHECK(sink(mark.SerializeAsString()));
            return write(sink);
        };
    return [state = store_.snapshot(), rest = std::move(rest)](const raft::RecordSink& sink) -> Status {
        DROVER_CHECK(write_state(*state, sink));
        return rest ? rest(sink) : Status();
    };
}

// A follower serves its former state while it loads the leader's snapshot, for as long as both fit.
Status Fsm::restore(const raft::RecordSource& source) {
    const bool has_state = store_.snapshot()->index > 0;
    bool withdrawn = false;
    auto loaded = load(source, [&] {
        const bool is_short =
            memory_.use().pressure() >= MemoryPressure::AllUsers;  // also returns freed pages
        if (!has_state || withdrawn || !is_short) return;
        log::info("server", "freeing the former state to load a snapshot; requests wait until it is loaded");
        store_.withdraw();
        withdrawn = true;
    });
    if (loaded || !withdrawn) return loaded;
    // No state is left to serve. The snapshot is on disk, so the next start tries it again.
    log::error("server", "cannot load the snapshot", {{"error", loaded.error().message()}});
    std::abort();
}

Status Fsm::load(const raft::RecordSource& source, const std::function<void()>& between_batches) {
    constexpr size_t kAtOnce = 8192, kParts = 16;
    constexpr size_t kBytesAtOnce = 8U << 20U;
    using Parts = std::array<std::vector<ParsedRecord>, kParts>;
    StateReader reader(parallel_);
    std::optional<Incoming> incoming;
    bool more = true;
    const auto read = [&](std::vector<std::string>& bytes) -> Status {
        for (size_t total = 0; more && bytes.size() < kAtOnce && total < kBytesAtOnce;) {
            DROVER_TRY(auto next, source());
            more = next.has_value();
            if (next) total += bytes.emplace_back(std::move(*next)).size();
        }
        return {};
    };
    const auto add = [&](Parts& parts) -> Status {
        for (auto& part : parts)
            for (auto& parsed : part) {
                const auto& record = *parsed.record;
                if (parsed.status && record.has_restoring())
                    incoming = Incoming{record.restoring().id(), record.restoring().records(), StateReader()};
                else
                    DROVER_CHECK((incoming ? incoming->reader : reader).add(std::move(parsed)));
            }
        return {};
    };
    std::vector<std::string> bytes;
    Parts parts;
    DROVER_CHECK(read(bytes));
    // Some records are read while those before them are parsed, and those before these are put in.
    while (!bytes.empty() || !parts.back().empty()) {
        std::vector<std::string> next;
        Parts parsed;
        Status was_read, was_added;
        parallel_(kParts + 2, [&](size_t turn) {
            if (turn == 0) {
                was_added = add(parts);
            } else if (turn == 1) {
                was_read = read(next);
            } else {
                const size_t part = turn - 2, end = bytes.size() * (part + 1) / kParts;
                size_t i = bytes.size() * part / kParts;
                parsed[part].reserve(end - i);
                for (; i < end; ++i) parsed[part].emplace_back(bytes[i]);
            }
        });
        DROVER_CHECK(std::move(was_added));
        DROVER_CHECK(std::move(was_read));
        if (reader.index() > 0) between_batches();  // the header has shown that the format is supported
        bytes = std::move(next);
        parts = std::move(parsed);
    }
    store_.restore(std::make_shared<const State>(reader.take()));
    incoming_ = std::move(incoming);
    return {};
}

}  // namespace drover::server
