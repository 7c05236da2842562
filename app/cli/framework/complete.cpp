// SPDX-License-Identifier: Apache-2.0
// `__complete`: prints completions for the last word of a command line, one per line, each optionally
// followed by a tab and a description. The line ":files" tells the shell to complete file names. Argument
// types are derived from the command's usage string. API requests have short timeouts and fail silently.
#include <set>

#include "base/strings.h"
#include "cli/framework/flags.h"
#include "cli/framework/support.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// An object type whose names can be listed through the API.
struct Listing {
    std::string_view word;  // the type's name in usage strings and flags
    std::string_view path;
    std::string_view name, description;  // the JSON fields with the candidate and its description
    bool uuid = false;
};

constexpr Listing kListed[] = {
    {"job", "/v1/jobs", "ID", "Status"},
    {"node", "/v1/nodes", "ID", "Name", true},
    {"alloc", "/v1/allocations", "ID", "Name", true},
    {"eval", "/v1/evaluations", "ID", "JobID", true},
    {"deployment", "/v1/deployments", "ID", "JobID", true},
    {"namespace", "/v1/namespaces", "Name", "Description"},
    {"quota", "/v1/quotas", "Name", "Description"},
};

// Returns the name of the argument at `position` in a usage string. In "<job id> [<group>]", position 0 is
// "job id" and position 1 is "group". If the usage contains "...", later positions get the last name.
std::string usage_argument(std::string_view usage, size_t position) {
    std::vector<std::string> names;
    for (size_t at = usage.find('<'); at != usage.npos; at = usage.find('<', at + 1))
        names.emplace_back(usage.substr(at + 1, usage.find('>', at) - at - 1));
    if (position < names.size()) return names[position];
    return !names.empty() && usage.find("...") != usage.npos ? names.back() : "";
}

class Completer {
 public:
    Completer(Streams& streams, std::string typed) : streams_(streams), typed_(std::move(typed)) {
        silent_.out = silent_.err = [](std::string_view) {};
    }

    void complete_after(std::vector<std::string> words) {
        size_t used = 0;
        const Command* found = resolve_command(words, used);
        if (!found || (!found->run && !found->run_raw)) {
            if (used == words.size()) subcommands(found ? fmt::format("{} ", found->name) : "");
            return;
        }
        if (found->hidden) return;
        if (used == words.size()) subcommands(fmt::format("{} ", found->name));
        words.erase(words.begin(), words.begin() + static_cast<ptrdiff_t>(used));
        complete_arguments(*found, std::move(words));
    }

 private:
    void complete_arguments(const Command& command, std::vector<std::string> words) {
        auto flags = command.flags;
        if (command.general == General::Api)
            flags.insert(flags.end(), general_flags().begin(), general_flags().end());
        const auto with_value = [&](std::string_view word) -> std::string_view {
            for (const auto& flag : flags)
                if (flag.kind != FlagKind::Bool && word.starts_with('-') &&
                    word.substr(word.starts_with("--") ? 2 : 1) == flag.name)
                    return flag.name;
            return "";
        };
        auto open_flag = words.empty() ? "" : with_value(words.back());
        if (!open_flag.empty()) words.pop_back();
        Invocation in(command, silent_);
        bool help = false;
        if (!FlagParser::parse(words, in, help)) return;
        if (command.own_args >= 0 && in.args.size() > static_cast<size_t>(command.own_args))
            return;  // these arguments belong to the program being run
        if (const size_t equals = typed_.find('='); open_flag.empty() && typed_.starts_with('-')) {
            if (equals == std::string::npos) {
                for (const auto& flag : flags)
                    offer(fmt::format("-{}", flag.name), flag.help.substr(0, flag.help.find(". ")));
                return offer("-help", "Show help");
            }
            open_flag = with_value(typed_.substr(0, equals));
            if (open_flag.empty()) return;
            flag_prefix_ = typed_.substr(0, equals + 1);
            typed_.erase(0, equals + 1);
        }
        open_flag.empty() ? argument(in) : flag_value(in, open_flag);
    }

    void subcommands(const std::string& group) {
        for (const auto& row : commands()) {
            if (row.hidden || !row.name.starts_with(group)) continue;
            const auto word = row.name.substr(group.size());
            if (word.find(' ') != word.npos) continue;
            if (row.alias_of.empty())
                offer(word, row.synopsis);
            else if (word.find('-') == word.npos)  // offer the alias `run`, but not the legacy `node-status`
                offer(word, row.alias_of);
        }
    }

    void flag_value(Invocation& in, std::string_view flag) {
        if (flag == "task") return tasks(in);
        if (in.command().general == General::Api)
            for (const auto& listed : kListed)
                if (flag == listed.word || flag == fmt::format("{}-id", listed.word))
                    return list(in, listed.word);
        streams_.out(":files\n");
    }

    void argument(Invocation& in) {
        const auto& command = in.command();
        const auto name = usage_argument(command.usage, in.args.size());
        const auto has = [&](std::string_view part) { return name.find(part) != std::string::npos; };
        if (name == "task") return tasks(in);
        if (name == "allocation") return list(in, names_job(in) ? "job" : "alloc");
        if (name == "identifier")
            for (const char* word : {"job", "node", "alloc"}) list(in, word);
        if (command.general == General::None && has("|"))
            for (const auto& choice : split(name, '|')) offer(choice, "");
        // In the `server` commands, <node> names a server and not a client node.
        if (command.general == General::Api && !command.name.starts_with("server "))
            for (const auto& listed : kListed)
                if (has(listed.word)) return list(in, listed.word);
        const bool elsewhere =
            command.name.starts_with("var ") || command.name == "alloc fs" || command.name == "operator api";
        if (has("file") || has("input") || has("binary") || has("specification") ||
            command.name == "alloc cp" || (has("path") && !elsewhere))
            streams_.out(":files\n");
    }

    static bool names_job(const Invocation& in) {
        const auto& flags = in.command().flags;
        return std::any_of(flags.begin(), flags.end(), [&](const Flag& flag) {
            return flag.name == "job" && flag.kind == FlagKind::Bool && in.on("job");
        });
    }

    void list(Invocation& in, std::string_view word) {
        const auto& listed = *std::find_if(std::begin(kListed), std::end(kListed),
                                           [&](const Listing& one) { return one.word == word; });
        const auto entries = query(in, listed.path, listed.uuid ? even_prefix(typed_) : typed_);
        for (const auto& entry : entries.list_value().values()) {
            const auto name = text_of(field(entry, listed.name));
            offer(listed.uuid && typed_.size() <= kShortId ? name.substr(0, kShortId) : name,
                  text_of(field(entry, listed.description)));
        }
    }

    // Completes the task names of the allocation or job in the first argument.
    void tasks(Invocation& in) {
        if (in.args.empty()) return;
        const bool of_job = names_job(in) || in.command().name.starts_with("job ");
        const auto allocs = of_job ? query(in, job_path(in.args[0], "/allocations"), "")
                                   : query(in, "/v1/allocations", even_prefix(in.args[0]));
        std::set<std::string> names;
        for (const auto& alloc : allocs.list_value().values())
            if (of_job || id_begins_with(text_of(field(alloc, "ID")), in.args[0]))
                for (const auto& task : field(alloc, "TaskStates").map_value().fields())
                    names.insert(task.first);
        for (const auto& name : names) offer(name, "");
    }

    static std::string even_prefix(const std::string& id) {
        return id.substr(0, std::min(id.size(), kShortId) / 2 * 2);
    }

    // Queries the API. Returns a null value on any error.
    model::Value query(Invocation& in, std::string_view path, const std::string& prefix) {
        const auto default_client = unreachable_ ? std::nullopt : make_client(in);
        if (!default_client) return {};
        auto options = default_client->options();
        options.connect_timeout_ms = 1'000;
        options.read_timeout_ms = 2'000;
        auto client = api::Client::create(std::move(options));
        if (!client) return {};
        const auto reply = client->get(path, {{"prefix", prefix}, {"per_page", "500"}, {"stale", "true"}});
        unreachable_ = !reply && (reply.error().code() == Code::Unavailable ||
                                  reply.error().code() == Code::DeadlineExceeded);
        if (!reply) return {};
        auto value = model::json::parse_value(reply->body);
        return value ? std::move(*value) : model::Value();
    }

    void offer(std::string_view word, std::string_view description) {
        const auto plain = [](std::string_view text) {
            return text.find_first_of("\t\n") == text.npos && for_terminal(text) == text;
        };
        if (word.empty() || word == ":files" || !word.starts_with(typed_) || !plain(word)) return;
        streams_.out(
            fmt::format("{}{}{}\n", flag_prefix_, word,
                        description.empty() || !plain(description) ? "" : fmt::format("\t{}", description)));
    }

    Streams& streams_;
    Streams silent_;
    std::string flag_prefix_;  // the "-job=" prefix when completing "-job=we"
    std::string typed_;
    bool unreachable_ = false;  // the agent did not respond, so no more API requests are sent
};

int complete(const std::vector<std::string>& words, Streams& streams) {
    if (!words.empty()) Completer(streams, words.back()).complete_after({words.begin(), words.end() - 1});
    return kExitOk;
}

}  // namespace

std::vector<Command> complete_commands() {
    return {
        {.name = "__complete",
         .synopsis = "Prints candidates for the shell completion scripts",
         .general = General::None,
         .run_raw = complete,
         .hidden = true},
    };
}

}  // namespace drover::cli
