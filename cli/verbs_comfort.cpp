// SPDX-License-Identifier: Apache-2.0
// The part of the verb table that makes an operator's day easier: ports and files of allocations, top, fmt,
// completion and man pages.
#include "cli/framework/verbs_comfort.h"

#include "cli/framework/verb_flags.h"

namespace drover::cli {
namespace {

void add_reach_verbs(std::vector<Command>& all) {
    const Flag of_job{"job", kBool,
                      "A job is named in the place of the allocation: its newest running one is meant."};
    all.push_back(
        {.name = "alloc port-forward",
         .synopsis = "Makes ports of an allocation reachable on this machine",
         .usage = "[options] <allocation> [<local>:]<port>...",
         .description =
             "Listens on 127.0.0.1 and passes each TCP connection on through the agents, until it is "
             "interrupted. <port> is a label or a number of one of the allocation's ports; in an allocation "
             "with a network of its own, any number on its loopback.\n\n"
             "Without <local> a number is the same here, and a label gets a free one; so does 0. Needs the "
             "right alloc-exec.",
         .flags = {of_job, kGroup, kVerbose},
         .args_min = 2,
         .args_max = -1,
         .args_error =
             "This command takes an allocation and at least one port: <allocation> [<local>:]<port>...",
         .run = alloc_port_forward});
    all.push_back(
        {.name = "alloc cp",
         .synopsis = "Copies files and directories into an allocation or out of it",
         .usage = "[options] <source> <destination>",
         .description =
             "One of the two is <allocation>:<path>, with a path as 'alloc fs' takes it. What is copied to "
             "a directory, or to a name that ends with a slash, keeps its name in there. Links and devices "
             "in directories are left out.\n\n"
             "Copying out needs the right read-fs. Copying in needs alloc-exec too, and goes beneath "
             "alloc/data, alloc/tmp, <task>/local or <task>/tmp; a file may have 1 GiB.",
         .flags = {of_job, kGroup, kVerbose},
         .args_min = 2,
         .args_max = 2,
         .args_error = "This command takes two arguments: <source> and <destination>",
         .run = alloc_copy});
    all.push_back({.name = "top",
                   .synopsis = "Shows which tasks of the cluster use the most",
                   .usage = "[options]",
                   .description =
                       "The running tasks of all nodes, with the CPU and memory that they use and that they "
                       "were given; of all namespaces, unless one is named. On a terminal the list renews "
                       "itself until it is interrupted; else it is printed once.",
                   .flags = {{"sort", kText, "By cpu, memory or name. Default: cpu.", "cpu"},
                             {"n", kInt, "At most so many tasks. Default: all, or what fits the terminal."},
                             {"interval", kDuration, "The pause between two lists. Default: 2s.", "2s"},
                             {"once", kBool, "Print one list, also on a terminal."},
                             {"job", kText, "Only the tasks of this job."},
                             {"node", kText, "Only those on the node with this name, or whose id begins so."},
                             kVerbose},
                   .run = top});
}

}  // namespace

void add_comfort_verbs(std::vector<Command>& all) {
    add_reach_verbs(all);
    all.push_back(
        {.name = "fmt",
         .synopsis = "Gives job and configuration files their usual layout",
         .usage = "[options] [<path>...]",
         .description =
             "Indents and aligns HCL files; only blanks change. Of a directory the files *.hcl and *.nomad "
             "are taken; without a path, those of the current one. The path - is stdin, and the result "
             "goes to stdout.",
         .general = General::None,
         .flags =
             {{"check", kBool, "Change nothing, and exit with 1 when a file would be changed."},
              {"list", kBool, "Print the names of the files whose layout differs. Default: true.", "true"},
              {"write", kBool,
               "Replace the files. Default: true. With -write=false -list=false the results go to stdout.",
               "true"},
              {"recursive", kBool, "Also the directories in directories."}},
         .args_max = -1,
         .run = fmt_files});
    all.push_back({.name = "completion",
                   .synopsis = "Prints what a shell needs to complete drover's commands",
                   .usage = "<bash|zsh|fish>",
                   .description =
                       "Verbs and flags are completed, and the jobs, nodes and allocations of the cluster. "
                       "The Debian package installs this. Without it, add to the shell's start file:\n\n"
                       "bash and zsh (after compinit): source <(drover completion bash), or zsh\n\n"
                       "fish: drover completion fish | source",
                   .general = General::None,
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: bash, zsh or fish",
                   .run = completion_script});
    all.push_back({.name = "__complete",
                   .synopsis = "Answers the scripts of 'completion'",
                   .general = General::None,
                   .run_raw = complete,
                   .hidden = true});
    all.push_back({.name = "__man",
                   .synopsis = "Writes a man page for each verb",
                   .usage = "<directory> <date>",
                   .general = General::None,
                   .args_min = 2,
                   .args_max = 2,
                   .args_error = "This command takes two arguments: <directory> and <date>",
                   .run = man_pages,
                   .hidden = true});
}

}  // namespace drover::cli
