// SPDX-License-Identifier: Apache-2.0
// __complete: gets the words of a command line, of which the last is being typed, and prints what that may
// become, one a line: the word, and maybe a tab and what it is. The line ":files" leaves it to the shell.
// What an argument is, is read from the verb's usage. Somebody is typing: the cluster gets little time, and
// no error is ever shown.
#include <set>

#include "base/strings.h"
#include "cli/framework/flags.h"
#include "cli/framework/support.h"
#include "cli/framework/verbs_comfort.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// Something that the cluster has a list of.
struct Listing {
    std::string_view word;  // how it is called in usages and as a flag
    std::string_view path;
    std::string_view name, about;  // fields of an entry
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

// "[options] <job id> [<group>]" -> "job id", "group"; what may be repeated is there as often as anybody
// types it.
std::string usage_argument(std::string_view usage, size_t position) {
    std::vector<std::string> names;
    for (size_t at = usage.find('<'); at != usage.npos; at = usage.find('<', at + 1))
        names.emplace_back(usage.substr(at + 1, usage.find('>', at) - at - 1));
    if (position < names.size()) return names[position];
    return !names.empty() && usage.find("...") != usage.npos ? names.back() : "";
}

// Of a verb that parses its flags itself, from its help: "  -name=<value>", and below it what that is.
std::vector<Flag> flags_in_help(std::string_view help) {
    std::vector<Flag> flags;
    for (size_t at = help.find("\n\n  -"); at != help.npos; at = help.find("\n\n  -", at + 1)) {
        const size_t begin = at + 5, end = help.find('\n', begin);
        const auto head = help.substr(begin, end - begin), name = head.substr(0, head.find('='));
        flags.push_back({name, name == head ? FlagKind::Bool : FlagKind::Text,
                         trim(help.substr(end, help.find('\n', end + 1) - end))});
    }
    return flags;
}

class Completer {
 public:
    Completer(Streams& streams, std::string typed) : streams_(streams), typed_(std::move(typed)) {
        silent_.out = silent_.err = [](std::string_view) {};
    }

    void after(std::vector<std::string> words) {
        size_t used = 0;
        const Command* found = find_verb(words, used);
        if (!found || (!found->run && !found->run_raw)) {
            if (used == words.size()) verbs(found ? fmt::format("{} ", found->name) : "");
            return;
        }
        if (found->hidden) return;
        if (used == words.size()) verbs(fmt::format("{} ", found->name));
        words.erase(words.begin(), words.begin() + static_cast<ptrdiff_t>(used));
        Command verb = *found;
        const std::string help = verb.run_raw ? help_of(verb.name) : "";
        if (verb.run_raw) verb.flags = flags_in_help(help);
        rest_of(verb, std::move(words));
    }

 private:
    void rest_of(const Command& verb, std::vector<std::string> words) {
        auto flags = verb.flags;
        if (verb.general == General::Api)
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
        Invocation in(verb, silent_);
        bool help = false;
        if (!FlagParser::parse(words, in, help)) return;
        if (verb.own_args >= 0 && in.args.size() > static_cast<size_t>(verb.own_args))
            return;  // another program's
        if (const size_t equals = typed_.find('='); open_flag.empty() && typed_.starts_with('-')) {
            if (equals == std::string::npos) {
                for (const auto& flag : flags)
                    offer(fmt::format("-{}", flag.name), flag.help.substr(0, flag.help.find(". ")));
                return offer("-help", "How this is used");
            }
            open_flag = with_value(typed_.substr(0, equals));
            if (open_flag.empty()) return;
            lead_ = typed_.substr(0, equals + 1);
            typed_.erase(0, equals + 1);
        }
        open_flag.empty() ? argument(in) : flag_value(in, open_flag);
    }

    void verbs(const std::string& group) {
        for (const auto& row : commands()) {
            if (row.hidden || !row.name.starts_with(group)) continue;
            const auto word = row.name.substr(group.size());
            if (word.find(' ') != word.npos) continue;
            if (row.alias_of.empty())
                offer(word, row.synopsis);
            else if (word.find('-') == word.npos)  // `run`, but not the old `node-status`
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
        const auto& verb = in.command();
        const auto name = usage_argument(verb.usage, in.args.size());
        const auto has = [&](std::string_view part) { return name.find(part) != std::string::npos; };
        if (name == "task") return tasks(in);
        if (name == "allocation") return list(in, names_job(in) ? "job" : "alloc");
        if (name == "identifier")
            for (const char* word : {"job", "node", "alloc"}) list(in, word);
        if (verb.general == General::None && has("|"))
            for (const auto& choice : split(name, '|')) offer(choice, "");
        if (verb.general == General::Api && !verb.name.starts_with("server "))  // its nodes are servers
            for (const auto& listed : kListed)
                if (has(listed.word)) return list(in, listed.word);
        const bool elsewhere =
            verb.name.starts_with("var ") || verb.name == "alloc fs" || verb.name == "operator api";
        if (has("file") || has("input") || has("binary") || has("specification") || verb.name == "alloc cp" ||
            (has("path") && !elsewhere))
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
        const auto entries = ask(in, listed.path, listed.uuid ? even_prefix(typed_) : typed_);
        for (const auto& entry : entries.list_value().values()) {
            const auto name = text_of(field(entry, listed.name));
            offer(listed.uuid && typed_.size() <= kShortId ? name.substr(0, kShortId) : name,
                  text_of(field(entry, listed.about)));
        }
    }

    // Of the allocation, or the job, that is the first argument.
    void tasks(Invocation& in) {
        if (in.args.empty()) return;
        const bool of_job = names_job(in) || in.command().name.starts_with("job ");
        const auto allocs = of_job ? ask(in, job_path(in.args[0], "/allocations"), "")
                                   : ask(in, "/v1/allocations", even_prefix(in.args[0]));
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

    // Null when anything goes wrong.
    model::Value ask(Invocation& in, std::string_view path, const std::string& prefix) {
        const auto usual = unanswered_ ? std::nullopt : make_client(in);
        if (!usual) return {};
        auto options = usual->options();
        options.connect_timeout_ms = 1'000;
        options.read_timeout_ms = 2'000;
        auto client = api::Client::create(std::move(options));
        if (!client) return {};
        const auto reply = client->get(path, {{"prefix", prefix}, {"per_page", "500"}, {"stale", "true"}});
        unanswered_ = !reply && (reply.error().code() == Code::Unavailable ||
                                 reply.error().code() == Code::DeadlineExceeded);
        if (!reply) return {};
        auto value = model::json::parse_value(reply->body);
        return value ? std::move(*value) : model::Value();
    }

    void offer(std::string_view word, std::string_view about) {
        const auto plain = [](std::string_view text) {
            return text.find_first_of("\t\n") == text.npos && for_terminal(text) == text;
        };
        if (word.empty() || word == ":files" || !word.starts_with(typed_) || !plain(word)) return;
        streams_.out(fmt::format("{}{}{}\n", lead_, word,
                                 about.empty() || !plain(about) ? "" : fmt::format("\t{}", about)));
    }

    Streams& streams_;
    Streams silent_;
    std::string lead_;  // "-job=" of "-job=we"
    std::string typed_;
    bool unanswered_ = false;  // nobody waits for the agent twice
};

}  // namespace

int complete(const std::vector<std::string>& words, Streams& streams) {
    if (!words.empty()) Completer(streams, words.back()).after({words.begin(), words.end() - 1});
    return kExitOk;
}

}  // namespace drover::cli
