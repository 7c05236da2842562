// SPDX-License-Identifier: Apache-2.0
// The rows of the verb table under `volume`.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {

void add_volume_verbs(std::vector<Command>& all) {
    const Flag type{"type", kText, "The kind of volume: host or csi.", "host"};
    const Flag secret{"secret", FlagKind::Map,
                      "name=value: a secret for the storage plugin. May be given several times."};
    const std::vector<Flag> writing = {{"id", kText, "Change the volume that has this id."},
                                       {"detach", kBool, "Return at once instead of waiting for the node."},
                                       {"policy-override", kBool, "Override soft-mandatory policies."},
                                       kVerbose};
    all.push_back({.name = "volume init",
                   .synopsis = "Writes an example of a volume's file",
                   .usage = "[options] <filename>",
                   .description =
                       "Writes volume.hcl, or the file that is named. An existing file is never overwritten.",
                   .general = General::None,
                   .flags = {type},
                   .args_max = 1,
                   .args_error = "This command takes no arguments or one: <filename>",
                   .run = volume_init});
    all.push_back(
        {.name = "volume create",
         .synopsis = "Makes a volume on a node, or by a storage plugin",
         .usage = "[options] <input>",
         .description =
             "Reads the volume's file (\"-\" for standard input), has a node or a storage plugin make "
             "it, and waits until jobs can use it.",
         .flags = writing,
         .args_min = 1,
         .args_max = 1,
         .args_error = "This command takes one argument: <input>",
         .run = volume_create});
    all.push_back(
        {.name = "volume register",
         .synopsis = "Makes a volume of what a node or a storage system has",
         .usage = "[options] <input>",
         .description =
             "As volume create, for a file with node_id and host_path, or with external_id. drover never "
             "removes such a directory.",
         .flags = writing,
         .args_min = 1,
         .args_max = 1,
         .args_error = "This command takes one argument: <input>",
         .run = volume_register});
    all.push_back({.name = "volume status",
                   .synopsis = "Lists volumes, or shows one",
                   .usage = "[options] <id>",
                   .description =
                       "Shows a volume with the allocations that use it (its name or a prefix of its id is "
                       "enough), or the list of volumes.",
                   .flags = {type,
                             {"short", kBool, "Without the allocations."},
                             {"node", kText, "Only those on this node."},
                             {"node-pool", kText, "Only those in this node pool."},
                             kVerbose,
                             kJson,
                             kTemplate},
                   .args_max = 1,
                   .args_error = "This command takes either no arguments or one: <id>",
                   .run = volume_status});
    all.push_back(
        {.name = "volume delete",
         .synopsis = "Removes a volume with its data",
         .usage = "[options] <id>",
         .description = "Refused while allocations use it. The directory of one that was registered stays.",
         .flags = {type,
                   {"force", kBool, "Forget a host volume without asking its node: the directory stays."},
                   secret,
                   kVerbose},
         .args_min = 1,
         .args_max = 1,
         .args_error = "This command takes one argument: <id>",
         .run = volume_delete});
    all.push_back({.name = "volume deregister",
                   .synopsis = "Forgets a CSI volume; its data stays",
                   .usage = "[options] <id>",
                   .flags = {{"force", kBool, "Also while allocations that have ended still claim it."}},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <id>",
                   .run = volume_deregister});
    all.push_back({.name = "volume detach",
                   .synopsis = "Takes a CSI volume from a node that does not give it back",
                   .usage = "[options] <vol id> <node id>",
                   .description =
                       "Ends the claims of allocations that have ended there, and has the plugin's "
                       "controller detach the volume. Nothing is unmounted on the node.",
                   .args_min = 2,
                   .args_max = 2,
                   .args_error = "This command takes two arguments: <vol id> <node id>",
                   .run = volume_detach});
    all.push_back({.name = "volume snapshot create",
                   .synopsis = "Has the storage system make a snapshot of a volume",
                   .usage = "[options] <volume id> <snapshot_name>",
                   .flags = {secret,
                             {"parameter", FlagKind::Map, "name=value: a parameter for the storage plugin."},
                             kVerbose},
                   .args_min = 2,
                   .args_max = 2,
                   .args_error = "This command takes two arguments: <volume id> <snapshot_name>",
                   .run = volume_snapshot_create});
    all.push_back({.name = "volume snapshot delete",
                   .synopsis = "Has the storage system delete a snapshot",
                   .usage = "[options] <plugin id> <snapshot id>",
                   .flags = {secret},
                   .args_min = 2,
                   .args_max = 2,
                   .args_error = "This command takes two arguments: <plugin id> <snapshot id>",
                   .run = volume_snapshot_delete});
    all.push_back({.name = "volume snapshot list",
                   .synopsis = "Lists the snapshots of a storage system",
                   .usage = "-plugin <plugin id> [options]",
                   .flags = {{"plugin", kText, "The plugin to ask."},
                             secret,
                             {"per-page", FlagKind::Int, "How many to show at once.", "0"},
                             {"page-token", kText, "Where to go on."},
                             kVerbose},
                   .args_error = "This command takes no arguments",
                   .run = volume_snapshot_list});
    all.push_back({.name = "volume claim list",
                   .synopsis = "Lists the claims on sticky volumes",
                   .usage = "[options] [claim_id]",
                   .flags = {{"job", kText, "Only those of this job."},
                             {"group", kText, "Only those of this group."},
                             {"volume-name", kText, "Only those on volumes of this name."},
                             kVerbose,
                             kJson,
                             kTemplate},
                   .args_max = 1,
                   .args_error = "This command takes either no arguments or one: <claim_id>",
                   .run = volume_claim_list});
    all.push_back({.name = "volume claim delete",
                   .synopsis = "Lets an allocation have another volume than its own",
                   .usage = "[options] <id>",
                   .description =
                       "For when the volume's node is lost: the next allocation of that name takes any "
                       "volume that suits, without the data.",
                   .flags = {{"y", kBool, "Do not ask."}, kVerbose},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <id>",
                   .run = volume_claim_delete});
}

}  // namespace drover::cli
