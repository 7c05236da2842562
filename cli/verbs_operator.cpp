// SPDX-License-Identifier: Apache-2.0
// Rows of the verb table: what operators do to the servers of a cluster.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {
namespace {

const Flag kStale{"stale", kBool, "Whichever server is asked may answer: for a cluster without a leader."};

void add_offline(std::vector<Command>& all, std::string_view name, std::string_view synopsis,
                 std::vector<Flag> flags, int (*run)(Invocation&)) {
    all.push_back({.name = name,
                   .synopsis = synopsis,
                   .usage = "[options] <path to the data_dir>",
                   .description = "Reads the files of a server, and changes none. Its agent must not run.",
                   .general = General::None,
                   .flags = std::move(flags),
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <path>",
                   .run = run});
}

void add_raft(std::vector<Command>& all) {
    all.push_back({.name = "operator raft list-peers",
                   .synopsis = "Lists the servers that keep the state together",
                   .usage = "[options]",
                   .flags = {kStale},
                   .run = raft_list_peers});
    all.push_back({.name = "operator raft remove-peer",
                   .synopsis = "Takes the vote of a server that is gone",
                   .usage = "[options]",
                   .description =
                       "For one that `server members` does not show any more. Of one that it shows, `server "
                       "force-leave` takes the vote.",
                   .flags = {{"peer-id", kText, "The server's ID in `operator raft list-peers`."}},
                   .run = raft_remove_peer});
    all.push_back({.name = "operator raft transfer-leadership",
                   .synopsis = "Makes another server lead",
                   .usage = "[options]",
                   .flags = {{"peer-id", kText, "The ID of the server that is to lead."},
                             {"peer-address", kText, "Or its address, host:port."}},
                   .run = raft_transfer_leadership});
    add_offline(all, "operator raft info", "Shows how far the log on a disk is, and whose it is", {},
                raft_info);
    add_offline(all, "operator raft logs", "Prints the entries of the log on a disk as JSON",
                {{"pretty", kBool, "Indented."}}, raft_logs);
    add_offline(all, "operator raft state", "Prints the state on a disk as JSON",
                {{"last-index", kInt, "As it was after this entry of the log. 0: the last."}}, raft_state);
}

void add_autopilot(std::vector<Command>& all) {
    all.push_back({.name = "operator autopilot get-config",
                   .synopsis = "Shows when servers count as healthy, and what becomes of failed ones",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .run = autopilot_get});
    all.push_back(
        {.name = "operator autopilot set-config",
         .synopsis = "Changes that",
         .usage = "[options]",
         .flags = {{"cleanup-dead-servers", kBool,
                    "Whether a failed server loses its vote when enough others have one."},
                   {"min-quorum", kInt, "How many servers keep their vote in any case. 0: bootstrap_expect."},
                   {"last-contact-threshold", kDuration,
                    "For how long a healthy server may not hear of the leader."},
                   {"max-trailing-logs", kInt, "How many entries of the log a healthy server may lack."},
                   {"server-stabilization-time", kDuration,
                    "For how long a new server is healthy before it gets a vote."},
                   {"enable-redundancy-zones", kBool, "Kept, without effect."},
                   {"disable-upgrade-migration", kBool, "Kept, without effect."},
                   {"enable-custom-upgrades", kBool, "Kept, without effect."}},
         .run = autopilot_set});
    all.push_back({.name = "operator autopilot health",
                   .synopsis = "Shows how the servers are, and how many may be lost",
                   .usage = "[options]",
                   .flags = {kJson},
                   .run = autopilot_health});
}

}  // namespace

void add_operator_verbs(std::vector<Command>& all) {
    add_raft(all);
    add_autopilot(all);
    add_debug_verb(all);
    const Flag passphrase{"passphrase-file", kText,
                          "A file with the passphrase for the snapshot's root keys."};
    const Flag transit{"vault-transit-key", kText,
                       "The Vault transit key for the snapshot's root keys, as MOUNT/NAME. Uses VAULT_ADDR "
                       "and VAULT_TOKEN."};
    all.push_back(
        {.name = "operator snapshot save",
         .synopsis = "Saves the state of the servers to a file",
         .usage = "[options] [<file>]",
         .description =
             "Saves jobs, nodes, allocations, ACLs and encrypted variables. With -passphrase-file or "
             "-vault-transit-key it includes the root keys, which a new cluster needs to read the variables. "
             "ACL tokens are in the file unencrypted, with any of the flags.",
         .flags = {kStale,
                   passphrase,
                   transit,
                   {"redact", kBool, "Leave out the root keys. This is the default."}},
         .args_max = 1,
         .args_error = "This command takes either no arguments or one: <file>",
         .run = snapshot_save});
    const auto with_file = [&](std::string_view name, std::string_view synopsis, General general,
                               std::vector<Flag> flags, int (*run)(Invocation&)) {
        all.push_back({.name = name,
                       .synopsis = synopsis,
                       .usage = "[options] <file>",
                       .general = general,
                       .flags = std::move(flags),
                       .args_min = 1,
                       .args_max = 1,
                       .args_error = "This command takes one argument: <file>",
                       .run = run});
    };
    with_file("operator snapshot restore", "Makes a saved state that of all servers", General::Api,
              {passphrase, transit, {"force", kBool, "Restore even if root keys are missing."}},
              snapshot_restore);
    with_file("operator snapshot verify", "Checks offline that a snapshot restores everything", General::None,
              {passphrase, transit}, snapshot_verify);
    with_file("operator snapshot inspect", "Checks a saved state, and shows what it consists of",
              General::None, {kJson}, snapshot_inspect);
    with_file("operator snapshot state", "Prints a saved state as JSON", General::None,
              {{"filter", kText, "An expression that the rows must satisfy."}}, snapshot_state);
}

}  // namespace drover::cli
