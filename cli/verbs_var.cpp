// SPDX-License-Identifier: Apache-2.0
// Rows of the verb table: variables and the keys that seal them.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {
namespace {

const Flag kSvTemplate{"template", kText, "With -out go-template: the template, in Go's notation."};
const Flag kCheckIndex{"check-index", kInt,
                       "Only when the variable's modify index is this one. 0: when there is none."};
constexpr std::string_view kPathArg = "This command takes one argument: <path>";

}  // namespace

void add_variable_verbs(std::vector<Command>& all) {
    all.push_back(
        {.name = "var put",
         .synopsis = "Writes a variable",
         .usage = "[options] <path or specification> [<specification>] [<name>=<value>...]",
         .description =
             "Writes all items of a variable. They come from a specification, which is @FILE or \"-\" for "
             "standard input, from NAME=VALUE arguments, or both; then the arguments win. A value may be "
             "@FILE or \"-\" too, and \"NAME=\" leaves an item out. One that exists is only written over "
             "with its -check-index, or with -force.",
         .flags = {{"force", kBool, "Write it whatever is there."},
                   kCheckIndex,
                   {"in", kText, "What a specification is whose name does not say it: hcl or json.", "json"},
                   {"out", kText,
                    "How to print what was written: go-template, hcl, json, none or table. Default: none on "
                    "a terminal, else json."},
                   kSvTemplate,
                   {"verbose", kBool, "Say on standard error what was done."},
                   kUi},
         .args_min = 1,
         .args_max = -1,
         .args_error = "This command takes a path or a specification, and items",
         .run = var_put});
    all.push_back(
        {.name = "var get",
         .synopsis = "Shows a variable",
         .usage = "[options] <path>",
         .flags = {{"item", kText, "Only the value of this item, as it is."},
                   {"out", kText,
                    "How to print it: go-template, hcl, json, none or table. Default: table on a terminal, "
                    "else json."},
                   kSvTemplate,
                   kUi},
         .args_min = 1,
         .args_max = 1,
         .args_error = kPathArg,
         .run = var_get});
    all.push_back(
        {.name = "var list",
         .synopsis = "Lists variables, without what is in them",
         .usage = "[options] [<prefix>]",
         .flags = {kPerPage,
                   kPageToken,
                   kFilter,
                   {"out", kText,
                    "How to print them: go-template, json, table or terse. Default: table on a terminal, "
                    "else json."},
                   kSvTemplate,
                   kUi},
         .args_max = 1,
         .args_error = "This command takes up to one argument: <prefix>",
         .run = var_list});
    all.push_back({.name = "var purge",
                   .synopsis = "Removes a variable",
                   .usage = "[options] <path>",
                   .flags = {kCheckIndex},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = kPathArg,
                   .run = var_purge});
    all.push_back({.name = "var init",
                   .synopsis = "Writes an example specification of a variable",
                   .usage = "[options] [<file>]",
                   .general = General::None,
                   .flags = {{"out", kText, "hcl or json.", "hcl"}, {"quiet", kBool, "Say nothing."}},
                   .args_max = 1,
                   .args_error = "This command takes up to one argument: <file>",
                   .run = var_init});
    all.push_back(
        {.name = "var lock",
         .synopsis = "Runs a command while it holds the lock of a variable",
         .usage = "[options] <path or specification> [<specification>] <command> [<args>...]",
         .description =
             "Waits for the lock, runs the command, and releases the lock when the command has ended; the "
             "exit "
             "code is the command's. When the lock is lost, because no server could be reached in time, the "
             "command is ended. The variable is made when there is none.",
         .flags = {{"ttl", kDuration, "After this time without a sign of life the lock is lost.", "15s"},
                   {"delay", kDuration, "How long nobody else gets a lock that was lost.", "15s"},
                   {"shell", kBool, "Run the command by $SHELL -c, or /bin/sh. Default: true.", "true"},
                   {"early-return", kBool, "Do not wait when somebody else has the lock."},
                   {"backoff", kDuration, "Try again after this time even if the lock seems to be held."},
                   {"max-retry", kInt, "How many renewals in a row may fail. Default: retry for -ttl."},
                   {"out", kText, "How to print the variable first: hcl, json, none or table.", "none"},
                   {"verbose", kBool, "Say on standard error what is done."}},
         .args_min = 2,
         .args_max = -1,
         .own_args = 1,
         .args_error = "This command takes a path or a specification, and the command to run",
         .run = var_lock});
    all.push_back({.name = "operator root keyring list",
                   .synopsis = "Lists the keys that seal variables",
                   .usage = "[options]",
                   .flags = {kVerbose},
                   .run = keyring_list});
    all.push_back(
        {.name = "operator root keyring rotate",
         .synopsis = "Makes a new key for what is written from now on",
         .usage = "[options]",
         .flags = {{"full", kBool, "Seal what there is by the new key too. That goes on after the answer."},
                   {"now", kBool, "Use the new key at once (this is the default)."},
                   {"prepublish", kDuration, "Use the new key only after this time."},
                   kVerbose},
         .run = keyring_rotate});
    all.push_back({.name = "operator root keyring remove",
                   .synopsis = "Removes a key that is not used any more",
                   .usage = "[options] <key ID>",
                   .flags = {{"force", kBool, "Also when variables need it: what is in them is lost."}},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <key ID>",
                   .run = keyring_remove});
}

}  // namespace drover::cli
