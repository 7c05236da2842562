// SPDX-License-Identifier: Apache-2.0
// Rows of the verb table: namespaces, and quotas of what their jobs use.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {
namespace {

constexpr std::string_view kInputArg = "This command takes one argument: <input>";
constexpr std::string_view kNamespaceArg = "This command takes one argument: <namespace>";
constexpr std::string_view kQuotaArg = "This command takes one argument: <quota>";

void add_quota_verbs(std::vector<Command>& all) {
    all.push_back(
        {.name = "quota apply",
         .synopsis = "Writes a quota",
         .usage = "[options] <input>",
         .description =
             "Reads a specification from a file, or with \"-\" from standard input; 'quota init' writes an "
             "example. Where a limit is lower than what runs, that goes on, and nothing new comes.",
         .flags = {{"json", kBool, "The input is JSON."}},
         .args_min = 1,
         .args_max = 1,
         .args_error = kInputArg,
         .run = quota_apply});
    all.push_back({.name = "quota delete",
                   .synopsis = "Deletes a quota that no namespace has",
                   .usage = "<quota>",
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kQuotaArg,
                   .run = quota_delete});
    all.push_back({.name = "quota init",
                   .synopsis = "Writes an example specification of a quota",
                   .usage = "[options] [<filename>]",
                   .general = General::None,
                   .flags = {{"json", kBool, "As JSON."}},
                   .args_max = 1,
                   .args_error = "This command takes no arguments or one: <filename>",
                   .run = quota_init});
    all.push_back({.name = "quota inspect",
                   .synopsis = "Shows a quota and what is used of it, as JSON",
                   .usage = "[options] <quota>",
                   .flags = {kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kQuotaArg,
                   .run = quota_inspect});
    all.push_back({.name = "quota list",
                   .synopsis = "Lists quotas",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .run = quota_list});
    all.push_back({.name = "quota status",
                   .synopsis = "Shows what a quota allows, and what is used of it",
                   .usage = "[options] <quota>",
                   .flags = {kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kQuotaArg,
                   .run = quota_status});
}

}  // namespace

void add_namespace_verbs(std::vector<Command>& all) {
    all.push_back(
        {.name = "namespace apply",
         .synopsis = "Makes or changes a namespace",
         .usage = "[options] <input>",
         .description =
             "The input is a file, \"-\" for standard input, or a name: then the flags say what changes, and "
             "the rest stays.",
         .flags = {{"description", kText, "What it is for."},
                   {"quota", kText, "The quota that limits its jobs; \"\": none."},
                   {"json", kBool, "The input is JSON."}},
         .args_min = 1,
         .args_max = 1,
         .args_error = kInputArg,
         .run = namespace_apply});
    all.push_back({.name = "namespace delete",
                   .synopsis = "Deletes a namespace in which nothing is left",
                   .usage = "<namespace>",
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kNamespaceArg,
                   .run = namespace_delete});
    all.push_back({.name = "namespace inspect",
                   .synopsis = "Shows a namespace as JSON",
                   .usage = "[options] <namespace>",
                   .flags = {kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kNamespaceArg,
                   .run = namespace_inspect});
    all.push_back({.name = "namespace list",
                   .synopsis = "Lists namespaces",
                   .usage = "[options]",
                   .flags = {kJson, kTemplate},
                   .run = namespace_list});
    all.push_back({.name = "namespace status",
                   .synopsis = "Shows a namespace, and what is used of its quota",
                   .usage = "[options] <namespace>",
                   .flags = {kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kNamespaceArg,
                   .run = namespace_status});
    add_quota_verbs(all);
}

}  // namespace drover::cli
