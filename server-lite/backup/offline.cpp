// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/offline.h"

#include <google/protobuf/util/json_util.h>
#include <unistd.h>

#include "base/files.h"
#include "base/strings.h"
#include "model/filter.h"
#include "model/json/json.h"
#include "proto/raft/command.pb.h"
#include "server-lite/backup/archive.h"
#include "server-lite/backup/key_bundle.h"
#include "server-lite/fsm/fsm.h"
#include "server-lite/log/raft_io/raft_store.h"

namespace drover::server {
namespace {

using raft::LogEntry;

// Converts a field name to a record type name: "scheduler_config" becomes "SchedulerConfig".
std::string record_type_name(std::string_view field) {
    std::string out;
    for (const auto& word : split(field, '_')) {
        out += word;
        auto& first = out[out.size() - word.size()];
        first = static_cast<char>(std::toupper(static_cast<unsigned char>(first)));
    }
    return out;
}

std::string name_of(TableId table) {
    const int number = static_cast<int>(table) + cmd::SnapshotRecord::kJobFieldNumber;
    return record_type_name(cmd::SnapshotRecord::descriptor()->FindFieldByNumber(number)->name());
}

template <class T>
std::shared_ptr<const google::protobuf::Message> printable_row(const RowPtr<T>& row) {
    if constexpr (std::is_same_v<T, Allocs>) {
        return std::make_shared<model::Allocation>(spelled_alloc(*row));
    } else if constexpr (std::is_same_v<T, Nodes>) {
        auto node = std::make_shared<model::Node>(*row);
        node->clear_secret_id();  // the secret would let a reader impersonate the node
        return node;
    } else if constexpr (std::is_same_v<T, Prefetches>) {
        return {row, &row->replacement()};  // the API's JSON codec does not support the request's enum
    } else {
        return row;
    }
}

template <class T>
const google::protobuf::Descriptor* type_of() {
    if constexpr (std::is_same_v<T, Allocs> || std::is_same_v<T, Prefetches>)
        return model::Allocation::descriptor();
    else
        return T::Row::descriptor();
}

// Prints the state as JSON. A table is skipped if its rows lack a field that `filter` refers to.
Status write_json(const State& state, const std::string& filter, const std::string& meta,
                  const TextSink& text) {
    text("{\n");
    std::optional<Error> filter_error;
    bool any = false;
    Status complete;
    each_table([&]<class T>(T) {
        const model::Filter::View view{type_of<T>(), ""};
        auto fits = model::Filter::parse(filter, {&view, 1}, INT64_MAX);
        if (!fits) return void(filter_error = fits.error());
        any = true;
        text(fmt::format("  \"{}\": [", name_of(T::kId)));
        const char* before = "\n    ";
        state.of<T>().each([&](std::string_view, const RowPtr<T>& row) {
            const auto message = printable_row<T>(row);
            if (!fits->matches([&](size_t) { return message; })) return;
            text(before + model::json::encode(*message));
            before = ",\n    ";
        });
        if (complete) complete = fits->status();
        text(before[0] == ',' ? "\n  ],\n" : "],\n");
    });
    text(fmt::format("  \"Meta\": {}\n}}\n", meta));
    return any ? complete : Status(std::move(*filter_error));
}

Result<std::unique_ptr<raft::RaftStore>> open_store(const std::string& data_dir, std::string& dir) {
    for (const char* below : {"server", ""}) {
        dir = *below ? join_path(data_dir, below) : data_dir;
        if (path_exists(join_path(dir, "raft.db"))) return raft::RaftStore::open(dir, "");
    }
    return make_error(Code::NotFound, "{}: no Raft log (server/raft.db) found", data_dir);
}

}  // namespace

Result<LogInfo> read_log_info(const std::string& data_dir) {
    std::string dir;
    DROVER_TRY(const auto store, open_store(data_dir, dir));
    const auto stored = store->take_stored();
    LogInfo out;
    out.path = join_path(dir, "raft.db");
    out.id = store->id();
    out.term = stored.state.term;
    out.snapshot = stored.snapshot.index;
    out.first = stored.entries.empty() ? 0 : stored.entries.front().index;
    out.last = stored.entries.empty() ? 0 : stored.entries.back().index;
    auto members = stored.snapshot.members;
    for (const auto& entry : stored.entries)
        if (entry.kind == LogEntry::Kind::Members) members = entry.members;
    for (const auto& member : members) out.members.push_back({member.id, member.address, member.voter});
    return out;
}

Status read_log(const std::string& data_dir, int indent, const TextSink& text) {
    std::string dir;
    DROVER_TRY(const auto store, open_store(data_dir, dir));
    for (const auto& entry : store->take_stored().entries) {
        std::string what = "null";
        if (entry.kind == LogEntry::Kind::Command && !entry.command->empty()) {
            cmd::Command command;
            if (!command.ParseFromString(*entry.command))
                return make_error(Code::DataLoss, "{}: entry {} cannot be read", dir, entry.index);
            if (command.has_node_upsert()) command.mutable_node_upsert()->mutable_node()->clear_secret_id();
            // Use protobuf's JSON printer, because the API's JSON codec does not support the oneofs and enums
            // in commands.
            what.clear();
            if (!google::protobuf::util::MessageToJsonString(command, &what).ok())
                return make_error(Code::DataLoss, "{}: entry {} cannot be printed as JSON", dir, entry.index);
        }
        constexpr std::string_view kKinds[] = {"Command", "Noop", "Members"};
        const auto line = fmt::format(R"({{"Index":{},"Term":{},"Type":"{}","Command":{}}})", entry.index,
                                      entry.term, kKinds[static_cast<size_t>(entry.kind)], what);
        if (indent == 0) {
            text(line + "\n");
            continue;
        }
        DROVER_TRY(const auto value, model::json::parse_value(line));
        text(model::json::encode_value(value, indent) + "\n");
    }
    return {};
}

Status read_log_state(const std::string& data_dir, uint64_t last_index, const TextSink& text) {
    std::string dir;
    DROVER_TRY(const auto store, open_store(data_dir, dir));
    const auto stored = store->take_stored();
    if (last_index != 0 && last_index < stored.snapshot.index)
        return make_error(Code::InvalidArgument,
                          "index {}: the log is compacted; the earliest available index is {}", last_index,
                          stored.snapshot.index);
    StateStore states;
    Fsm fsm(states);
    if (stored.snapshot.index > 0) DROVER_CHECK(store->restore(fsm));
    for (const auto& entry : stored.entries) {
        if (entry.index <= stored.snapshot.index || (last_index != 0 && entry.index > last_index)) continue;
        static const std::string kNone;
        const raft::Entry one{entry.index, entry.term, entry.command ? *entry.command : kNone};
        const auto applied = fsm.apply({&one, 1});
        if (!applied[0] &&
            (applied[0].error().code() == Code::DataLoss || applied[0].error().code() == Code::Unimplemented))
            return make_error(applied[0].error().code(), "{}: entry {}: {}", dir, entry.index,
                              applied[0].error().message());
    }
    const auto state = states.snapshot();
    return write_json(*state, "", fmt::format(R"({{"Index":{}}})", state->index), text);
}

Result<cmd::BackupMeta> count_records(int fd, const std::string& file,
                                      std::map<std::string, RecordKind>& kinds, cmd::KeyBundle* keys) {
    const auto count = [&](std::string_view bytes) -> Status {
        cmd::SnapshotRecord record;
        if (!record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || record.kind_case() == 0)
            return make_error(Code::InvalidArgument, "unknown record type: use a newer drover");
        auto& kind =
            kinds[record_type_name(record.GetDescriptor()->FindFieldByNumber(record.kind_case())->name())];
        ++kind.count;
        kind.bytes += bytes.size();
        return {};
    };
    return read_archive(fd, file, count, keys);
}

Result<VerifiedSnapshot> verify_snapshot(int fd, const std::string& file, const KeyProtection& protection) {
    StateReader reader;
    cmd::KeyBundle bundle;
    DROVER_TRY(const auto meta, read_archive(fd, file, reader, &bundle));
    const auto saved = reader.take();
    DROVER_TRY(const auto keys, Keyring::open(""));
    if (!bundle.wrapped_key().empty()) {
        DROVER_TRY(const auto data_key, unwrap_data_key(bundle.wrapped_key(), protection));
        DROVER_CHECK(decrypt_key_bundle(bundle, data_key, *keys).context(file));
    }
    if (const auto checked = check_root_keys(saved, *keys); !checked)
        return make_error(Code::FailedPrecondition,
                          "{} is incomplete: {}. Save a snapshot with -passphrase-file or -vault-transit-key",
                          file, checked.error().message());
    VerifiedSnapshot verified{.index = meta.index()};
    for (const auto& id : root_key_ids(saved)) {
        if (!keys->has(id)) continue;
        ++verified.root_keys;
        verified.variables += saved.variables.in(Variables::ByRootKey, id).size();
    }
    return verified;
}

Status redact_snapshot(int fd, const std::string& file, int output) {
    DROVER_TRY(const auto meta, read_archive(fd, file, [](std::string_view) { return Status(); }));
    const auto copy = [&](const raft::RecordSink& sink) -> Status {
        if (::lseek(fd, 0, SEEK_SET) != 0) return Error::from_errno("read " + file);
        DROVER_CHECK(read_archive(fd, file, sink));
        return {};
    };
    DROVER_CHECK(write_archive(output, meta, copy));
    return {};
}

Status read_snapshot_state(int fd, const std::string& file, const std::string& filter, const TextSink& text) {
    StateReader reader;
    DROVER_TRY(const auto meta, read_archive(fd, file, reader));
    return write_json(reader.take(), filter, model::json::encode(meta), text);
}

}  // namespace drover::server
