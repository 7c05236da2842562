// SPDX-License-Identifier: Apache-2.0
// The `operator snapshot` commands.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/restore.pb.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/backup/data_key.h"
#include "server-lite/backup/offline.h"

namespace drover::cli {
namespace {

constexpr std::string_view kSnapshot = "/v1/operator/snapshot";
constexpr std::string_view kRestoreStatusPath = "/v1/operator/snapshot/status";

using SnapshotHeaders = std::map<std::string, std::string>;

Result<server::KeyProtection> key_protection(const Invocation& in) {
    server::KeyProtection protection{in.text("passphrase-file"), in.text("vault-transit-key"), {}};
    if (in.given("passphrase-file") && in.given("vault-transit-key"))
        return Error(Code::InvalidArgument, "use -passphrase-file or -vault-transit-key, not both");
    // Reject an empty flag value. Otherwise an unset shell variable would silently produce a backup without
    // the root keys.
    for (const char* flag : {"passphrase-file", "vault-transit-key"})
        if (in.given(flag) && protection.empty())
            return make_error(Code::InvalidArgument, "-{} is empty", flag);
    if (protection.transit_key.empty()) return protection;
    DROVER_TRY(protection.vault, server::default_vault(agentconfig::AgentConfig()));
    if (protection.vault.address.empty() || protection.vault.token.empty())
        return Error(Code::InvalidArgument, "-vault-transit-key needs VAULT_ADDR and VAULT_TOKEN");
    return protection;
}

// Verifies a snapshot file. Returns the wrapped (encrypted) data key that protects the root keys in it, or an
// empty string if the snapshot has no root keys.
Result<std::string> read_wrapped_key(int fd, const std::string& name) {
    std::map<std::string, server::RecordKind> kinds;
    cmd::KeyBundle keys;
    DROVER_CHECK(server::count_records(fd, name, kinds, &keys));
    return keys.wrapped_key();
}

// Downloads a snapshot into `fd`, then verifies it with read_wrapped_key() and returns that result.
Result<std::string> download_snapshot(const Invocation& in, api::Client& client, int fd,
                                      const std::string& name) {
    DROVER_TRY(const auto protection, key_protection(in));
    SnapshotHeaders headers;
    if (!protection.empty()) {
        if (in.on("redact"))
            return Error(Code::InvalidArgument,
                         "-redact cannot be combined with -passphrase-file or -vault-transit-key");
        DROVER_TRY(const auto data_key, server::new_data_key(protection));
        headers["x-drover-data-key"] = base64_encode(data_key.key.bytes());
        headers["x-drover-wrapped-key"] = data_key.wrapped;
    }
    api::QueryParams query;
    if (in.on("stale")) query.emplace_back("stale", "true");
    Status written;
    const auto write = [&](std::string_view bytes) {
        written = write_all(fd, bytes);
        return written.has_value();
    };
    const auto too_old = [] {
        return Error(Code::Unimplemented,
                     "this agent or its leader is too old to include root keys: upgrade it");
    };
    if (auto received = client.stream(kSnapshot, query, write, std::move(headers)); !received)
        return received.error().code() == Code::Unimplemented && !protection.empty() ? too_old()
                                                                                     : received.error();
    DROVER_CHECK(written);
    if (::fsync(fd) != 0 || ::lseek(fd, 0, SEEK_SET) != 0) return Error::from_errno("write " + name);
    DROVER_TRY(auto wrapped, read_wrapped_key(fd, name));
    if (wrapped.empty() && !protection.empty()) return too_old();
    return wrapped;
}

Result<api::HttpReply> upload_snapshot(const Invocation& in, api::Client& client, int fd,
                                       std::string_view path) {
    DROVER_TRY(const auto protection, key_protection(in));
    SnapshotHeaders headers;
    if (!protection.empty()) {
        DROVER_TRY(const auto wrapped, read_wrapped_key(fd, in.args[0]));
        if (wrapped.empty()) {
            if (path == kSnapshot || in.on("dry-run"))
                in.io.warn_line("The snapshot has no root keys; using those of the servers.");
        } else {
            DROVER_TRY(const auto data_key, server::unwrap_data_key(wrapped, protection));
            headers["x-drover-data-key"] = base64_encode(data_key.bytes());
        }
    }
    api::QueryParams query;
    if (in.on("force")) query.emplace_back("force", "true");
    return client.put_file(path, in.args[0], query, std::move(headers));
}

// Opens the snapshot for reading, and prints an error on failure.
UniqueFd open_snapshot(Invocation& in) {
    UniqueFd file(::open(in.args[0].c_str(), O_RDONLY | O_CLOEXEC));
    if (!file) fail(in, "Error opening snapshot file: {}", Error::from_errno("open " + in.args[0]).message());
    return file;
}

int snapshot_save(Invocation& in) {
    const auto now = in.io.clock();
    const auto name = in.args.empty() ? fmt::format("drover-state-{}.snap", now / kSecond) : in.args[0];
    struct stat there {};
    if (::lstat(name.c_str(), &there) == 0) return fail(in, "Destination file already exists: \"{}\"", name);
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto part = name + ".tmp";
    const UniqueFd file(::open(part.c_str(), O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    if (!file) return fail(in, "Failed to create file: {}", Error::from_errno("open " + part).message());
    auto wrapped = download_snapshot(in, *client, file.get(), name);
    if (wrapped && ::rename(part.c_str(), name.c_str()) != 0) wrapped = Error::from_errno("rename " + part);
    if (!wrapped) {
        ::unlink(part.c_str());
        return fail(in, "Failed to save the state: {}", wrapped.error());
    }
    in.io.line(fmt::format("State file written to {}", name));
    if (wrapped->empty()) {
        in.io.line(
            "It does not include the root keys that encrypt variables: back up the servers' keystore "
            "directories too.");
        in.io.line("To include them, save with -passphrase-file or -vault-transit-key.");
    } else {
        in.io.line(fmt::format("It includes the root keys, encrypted with {}.",
                               server::describe_wrapping(*wrapped)));
    }
    in.io.line("It contains unencrypted ACL tokens and node secrets: protect it like a management token.");
    return kExitOk;
}

Result<cluster::RestorePreview> preview_restore(const Invocation& in, api::Client& client, int fd) {
    DROVER_TRY(const auto reply, upload_snapshot(in, client, fd, "/v1/operator/snapshot/preview"));
    cluster::RestorePreview preview;
    DROVER_CHECK(model::json::decode(reply.body, preview));
    return preview;
}

void warn_of_restored_access(const Invocation& in, const cluster::RestorePreview& preview) {
    std::vector<Row> rows = {{"Kind", "Name", "Detail"}};
    for (const auto& one : preview.effects())
        if (one.kind() == "token" || one.kind() == "isolation")
            rows.push_back({one.kind(), one.name(), one.detail()});
    if (rows.size() > 1)
        in.io.warn_line("\nThe restore changed who may do what:\n" + table(rows, Empty::Keep) +
                        "\nReview these with `drover acl token info ID` and `drover namespace status NAME`.");
}

int snapshot_preview(Invocation& in, api::Client& client, int fd) {
    const auto read = preview_restore(in, client, fd);
    if (!read) return fail(in, "Failed to preview the restore: {}", read.error());
    const auto& preview = *read;
    std::vector<Row> rows = {{"Action", "Kind", "Namespace", "Name", "Detail"}};
    for (const auto& one : preview.effects())
        rows.push_back({one.action(), one.kind(), one.namespace_(), one.name(), one.detail()});
    in.io.line(preview.effects().empty() ? "The restore would not affect any job."
                                         : table(rows, Empty::Keep));
    if (const auto more = preview.total() - preview.effects_size(); more > 0)
        in.io.line(fmt::format("... and {} more", more));
    in.io.line("\nNothing was restored. A restore also replaces ACLs, namespaces and settings.");
    return kExitOk;
}

// Prints to stderr, because scripts expect only Nomad's line on stdout.
void advise_after_restore(Invocation& in, api::Client& client) {
    cluster::RestoreStatus status;
    const auto got = client.get_message(kRestoreStatusPath, status);
    if (!got && got.error().code() == Code::PermissionDenied) {
        in.io.warn_line(
            "Your ACL token is not in the snapshot. Set NOMAD_TOKEN to a management token that is.");
        in.io.warn_line("If `drover cluster init` has just created this server, repeat that command next.");
    } else if (got && !status.missing_nodes().empty()) {
        in.io.warn_line(fmt::format("Waiting for {} node{}. Run: drover operator snapshot status",
                                    status.missing_nodes_size(),
                                    status.missing_nodes_size() == 1 ? "" : "s"));
    }
}

int snapshot_restore(Invocation& in) {
    const auto file = open_snapshot(in);
    if (!file) return kExitError;
    auto client = make_client(in);
    if (!client) return kExitError;
    if (in.on("dry-run")) return snapshot_preview(in, *client, file.get());
    const auto preview = preview_restore(in, *client, file.get());  // older servers have none
    ::lseek(file.get(), 0, SEEK_SET);
    if (const auto restored = upload_snapshot(in, *client, file.get(), kSnapshot); !restored)
        return fail(in, "Failed to restore snapshot: {}", restored.error());
    in.io.line("Snapshot Restored");
    if (preview) warn_of_restored_access(in, *preview);
    advise_after_restore(in, *client);
    return kExitOk;
}

std::string missing_nodes_table(const cluster::RestoreStatus& status) {
    std::vector<Row> nodes = {{"ID", "Name", "Address"}};
    for (const auto& node : status.missing_nodes()) nodes.push_back({node.id(), node.name(), node.address()});
    return "Missing nodes\n" + table(nodes, Empty::Keep);
}

int snapshot_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::RestoreStatus status;
    if (const auto got = client->get_message(kRestoreStatusPath, status); !got)
        return fail(in, "Error querying the restore: {}", got.error());
    if (wants_data(in)) return print_data(in, model::json::encode(status));
    in.io.line(status.time() == 0 ? "No restore is recorded."
                                  : "Last restore: " + format_time(status.time()));
    if (status.missing_nodes().empty()) {
        in.io.line("No nodes are missing.");
    } else {
        in.io.line("\n" + missing_nodes_table(status) + "\n");
        in.io.line(
            "If the servers have new addresses or another CA, repeat `drover cluster join` on each node;");
        in.io.line(
            "`drover cluster token create` prints the command. With your own CA, update `client.servers`.");
        in.io.line("If the nodes are gone for good, run: drover operator snapshot finish");
    }
    if (status.kept_disks().empty()) return kExitOk;
    auto& kept = *status.mutable_kept_disks();
    std::stable_partition(kept.begin(), kept.end(), [](const auto& disk) { return disk.offered(); });
    std::vector<Row> disks = {{"Allocation", "Namespace", "Name", "Node", "Offered"}};
    for (const auto& disk : kept)
        disks.push_back({disk.alloc_id(), disk.namespace_(), disk.alloc_name(), disk.node_name(),
                         disk.offered() ? "true" : "false"});
    in.io.line("\nKept disks\n" + table(disks, Empty::Keep));
    in.io.line(
        "\nTheir files stay in <data_dir>/alloc/ID for up to a week. An offered disk has sticky data,");
    in.io.line("which goes to the next allocation of the same name.");
    return kExitOk;
}

int snapshot_finish(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    cluster::RestoreStatus status;
    if (const auto got = client->get_message(kRestoreStatusPath, status); !got)
        return fail(in, "Error querying the restore: {}", got.error());
    if (status.missing_nodes().empty()) {
        in.io.line("No nodes are missing.");
        return kExitOk;
    }
    in.io.line(missing_nodes_table(status) + "\n");
    in.io.warn_line(
        "A job that moved to a sticky volume on one of these nodes may continue on its earlier volume.");
    if (!in.on("yes"))
        if (const auto code =
                refusal(in, "Mark these nodes down, and replace their tasks even if they still run?",
                        "The cluster keeps waiting"))
            return *code;
    if (const auto put = client->put("/v1/operator/snapshot/finish", ""); !put)
        return fail(in, "Error finishing the restore: {}", put.error());
    in.io.line("The cluster no longer waits for missing nodes");
    return kExitOk;
}

int snapshot_verify(Invocation& in) {
    const auto file = open_snapshot(in);
    if (!file) return kExitError;
    const auto protection = key_protection(in);
    if (!protection) return fail(in, "Failed to verify snapshot: {}", protection.error());
    const auto verified = server::verify_snapshot(file.get(), in.args[0], *protection);
    if (!verified) return fail(in, "Failed to verify snapshot: {}", verified.error());
    in.io.line(fmt::format("Snapshot is complete: index {}, {} root key{}, {} variable{} decrypted",
                           verified->index, verified->root_keys, verified->root_keys == 1 ? "" : "s",
                           verified->variables, verified->variables == 1 ? "" : "s"));
    return kExitOk;
}

int snapshot_inspect(Invocation& in) {
    const auto file = open_snapshot(in);
    if (!file) return kExitError;
    std::map<std::string, server::RecordKind> kinds;
    const auto meta = server::count_records(file.get(), in.args[0], kinds);
    if (!meta) return fail(in, "Error inspecting snapshot: {}", meta.error());
    std::vector<std::pair<std::string, server::RecordKind>> sorted(kinds.begin(), kinds.end());
    std::stable_sort(sorted.begin(), sorted.end(),
                     [](const auto& a, const auto& b) { return a.second.bytes > b.second.bytes; });
    server::RecordKind all;
    std::vector<Row> rows = {{"Type", "Count", "Size"}};
    std::string stats;
    for (const auto& [name, kind] : sorted) {
        all.count += kind.count;
        all.bytes += kind.bytes;
        rows.push_back({name, std::to_string(kind.count), format_bytes(kind.bytes)});
        stats += fmt::format(R"({}{{"Name":"{}","Count":{},"Size":{}}})", stats.empty() ? "" : ",", name,
                             kind.count, kind.bytes);
    }
    if (in.on("json"))
        return print_data(in, fmt::format(R"({{"Meta":{},"Stats":[{}],"TotalSize":{}}})",
                                          model::json::encode(*meta), stats, all.bytes));
    rows.push_back({"", "", ""});
    rows.push_back({"Total", std::to_string(all.count), format_bytes(all.bytes)});
    in.io.line(key_values({{"Created", format_time(meta->created())},
                           {"ID", meta->id()},
                           {"Size", format_bytes(meta->size())},
                           {"Index", std::to_string(meta->index())},
                           {"Term", std::to_string(meta->term())},
                           {"Version", std::to_string(meta->version())}}) +
               "\n\n" + table(rows, Empty::Keep));
    return kExitOk;
}

int snapshot_redact(Invocation& in) {
    const auto file = open_snapshot(in);
    if (!file) return kExitError;
    const auto& name = in.args[0];
    auto part = name + ".XXXXXX";
    const UniqueFd output(::mkostemp(part.data(), O_CLOEXEC));
    if (!output) return fail(in, "Failed to create file: {}", Error::from_errno("open " + part).message());
    auto redacted = server::redact_snapshot(file.get(), name, output.get());
    if (redacted && (::fsync(output.get()) != 0 || ::rename(part.c_str(), name.c_str()) != 0))
        redacted = Error::from_errno("write " + name);
    if (!redacted) {
        ::unlink(part.c_str());
        return fail(in, "Failed to redact snapshot: {}", redacted.error());
    }
    in.io.line("Snapshot redacted");
    in.io.warn_line("It still contains ACL tokens and node secrets.");
    return kExitOk;
}

int snapshot_state(Invocation& in) {
    const auto file = open_snapshot(in);
    if (!file) return kExitError;
    const auto done = server::read_snapshot_state(file.get(), in.args[0], in.text("filter"), in.io.out);
    return done ? kExitOk : fail(in, "Failed to read the state: {}", done.error());
}

}  // namespace

std::vector<Command> snapshot_commands() {
    const Flag passphrase{"passphrase-file", kText,
                          "A file with the passphrase for the snapshot's root keys."};
    const Flag transit{"vault-transit-key", kText,
                       "The Vault transit key for the snapshot's root keys, as MOUNT/NAME. Uses VAULT_ADDR "
                       "and VAULT_TOKEN."};
    return {
        {.name = "operator snapshot save",
         .synopsis = "Saves a snapshot of the cluster state",
         .usage = "[options] [<file>]",
         .description = "The snapshot contains jobs, nodes, allocations, ACLs and encrypted variables. With "
                        "-passphrase-file or -vault-transit-key it includes the root keys, which a new "
                        "cluster needs to read the variables. ACL tokens are always stored unencrypted.",
         .flags =
             {kStale, passphrase, transit, {"redact", kBool, "Omit the root keys. This is the default."}},
         .args = {0, 1, "This command takes either no arguments or one: <file>"},
         .run = snapshot_save},
        {.name = "operator snapshot restore",
         .synopsis = "Restores the cluster state from a snapshot",
         .usage = "[options] <file>",
         .flags = {passphrase,
                   transit,
                   {"force", kBool, "Restore even if root keys are missing."},
                   {"dry-run", kBool, "Only show what would stop, start, change or may repeat."}},
         .args = one_argument("<file>"),
         .run = snapshot_restore},
        {.name = "operator snapshot status",
         .synopsis = "Lists missing nodes and kept disks after a restore",
         .usage = "[options]",
         .flags = {kJson, kTemplate},
         .run = snapshot_status},
        {.name = "operator snapshot finish",
         .synopsis = "Ends the wait for missing nodes after a restore",
         .usage = "[options]",
         .description = "Marks the missing nodes down. Their allocations are replaced, even if the tasks "
                        "still run, and batch work runs again if they had not reported its completion.",
         .flags = {kYes},
         .run = snapshot_finish},
        {.name = "operator snapshot verify",
         .synopsis = "Verifies offline that a snapshot can be fully restored",
         .usage = "[options] <file>",
         .general = General::None,
         .flags = {passphrase, transit},
         .args = one_argument("<file>"),
         .run = snapshot_verify},
        {.name = "operator snapshot inspect",
         .synopsis = "Checks a snapshot's integrity and summarizes its content",
         .usage = "[options] <file>",
         .general = General::None,
         .flags = {kJson},
         .args = one_argument("<file>"),
         .run = snapshot_inspect},
        {.name = "operator snapshot redact",
         .synopsis = "Removes the root keys from a snapshot",
         .usage = "<file>",
         .description = "Replaces the file. ACL tokens and node secrets remain in it.",
         .general = General::None,
         .args = one_argument("<file>"),
         .run = snapshot_redact},
        {.name = "operator snapshot state",
         .synopsis = "Prints a snapshot's content as JSON",
         .usage = "[options] <file>",
         .description = "The output includes the secrets of ACL tokens.",
         .general = General::None,
         .flags = {{"filter", kText, "Print only the objects that match this expression."}},
         .args = one_argument("<file>"),
         .run = snapshot_state},
    };
}

}  // namespace drover::cli
