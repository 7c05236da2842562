// SPDX-License-Identifier: Apache-2.0
// alloc logs, alloc fs: what allocations wrote.
#include <mutex>
#include <thread>

#include "base/clock.h"
#include "base/strings.h"
#include "cli/alloc/alloc_pick.h"
#include "cli/alloc/frames.h"
#include "cli/alloc/resumable_stream.h"
#include "cli/framework/resolver.h"
#include "cli/framework/verb_flags.h"
#include "cli/submit/job_logs.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr size_t kLineBytesMax = 1u << 20;  // that one is held back

struct TailWish {
    std::string origin = "start";
    int64_t offset = 0;
    int64_t lines = -1;  // -1: not counted in lines
};

std::optional<TailWish> read_tail(Invocation& in) {
    TailWish wish;
    bool lines = in.given("n");
    bool bytes = in.given("c");
    if (!in.on("tail") && !lines && !bytes) return wish;
    if (in.number("n") < 0 || in.number("c") < 0) {
        fail(in, "-n and -c must not be negative");
        return std::nullopt;
    }
    if (lines && bytes) {
        fail(in, "-n and -c cannot be combined");
        return std::nullopt;
    }
    wish.origin = "end";
    if (bytes) {
        wish.offset = in.number("c");
    } else {
        wish.lines = lines ? in.number("n") : kTailLinesDefault;
    }
    return wish;
}

// Holds back what comes first until it is known to be all that was there, then shows its last lines; from
// then on everything passes. All that was there: what came until the end, or, where there is none, as much as was asked
// for, or a heartbeat, or what came in a second.
class LastLines {
 public:
    LastLines(Streams& io, int64_t lines, int64_t span, bool follow)
        : io_(io), lines_(lines), span_(span), follow_(follow), since_(mono_now()) {}
    ~LastLines() { release(); }

    void take(const std::string& data) {
        if (released_) return io_.out(data);
        held_ += data;
        if (!follow_) return;
        if (data.empty() || static_cast<int64_t>(held_.size()) >= span_ || mono_now() - since_ > kSecond)
            release();
    }
    void release() {
        if (std::exchange(released_, true)) return;
        io_.out(last_lines(held_, lines_));
    }

 private:
    Streams& io_;
    const int64_t lines_;
    const int64_t span_;
    const bool follow_;
    const int64_t since_;
    std::string held_;
    bool released_ = false;
};

// Shows a stream of frames; when lines are wanted, what comes first is cut to them. A refusal is an Error.
Status show_stream(Invocation& in, api::Client& client, const std::string& path, api::QueryParams query,
                   TailWish wish, bool follow) {
    if (wish.lines > 0) {
        DROVER_TRY(wish.offset, span_of_lines(client, path, query, wish.lines));
    }
    query.emplace_back("follow", follow ? "true" : "false");
    LastLines last(in.io, wish.lines, wish.offset, follow);
    if (wish.lines <= 0) last.release();
    const auto show = [&](const model::StreamFrame& frame) {
        if (frame.file_event().empty()) return last.take(frame.data());
        in.io.warn_line(fmt::format("drover: FileEvent {} for {}", quoted(frame.file_event()), frame.file()));
    };
    return read_resumable_stream(client, path, query, {wish.origin, wish.offset}, show);
}

struct LogTarget {
    std::unique_ptr<model::Allocation> alloc;
    std::string task;
};

std::optional<LogTarget> pick_log_target(Invocation& in, api::Client& client) {
    LogTarget target;
    target.alloc = pick_alloc_or_job(in, client, in.args[0], in.on("f"));
    if (!target.alloc) return std::nullopt;
    if (!in.text("task").empty()) {
        target.task = in.text("task");
        if (!check_task(in, *target.alloc, target.task)) return std::nullopt;
    } else if (in.args.size() == 2) {
        target.task = in.args[1];  // the agent knows whether it exists
    } else {
        auto task = only_task(in, *target.alloc);
        if (!task) return std::nullopt;
        target.task = *task;
    }
    return target;
}

// Both streams from their start, then what comes, each on ours of the same name. Only one of them is in
// order, so what was there before is in two parts; no line of one is cut by the other, where they share a
// terminal.
int follow_both(Invocation& in, api::Client& client, const LogTarget& target) {
    auto second = make_client(in);
    if (!second) return kExitError;
    std::mutex mutex;  // of the two outputs, which may be one terminal
    auto follow = [&](api::Client& from, std::string_view type, const auto& write) -> Status {
        std::string line;  // the beginning of one: shown with its end, or after a heartbeat like a prompt
        const auto show = [&](const model::StreamFrame& frame) {
            line += frame.data();
            const bool whole = frame.data().empty() || line.size() > kLineBytesMax;
            const size_t end = whole ? line.size() : line.rfind('\n') + 1;
            if (end == 0) return;
            std::lock_guard lock(mutex);
            write(std::string_view(line).substr(0, end));
            line.erase(0, end);
        };
        const api::QueryParams query = {
            {"task", target.task}, {"type", std::string(type)}, {"follow", "true"}};
        auto ended = read_resumable_stream(from, "/v1/client/fs/logs/" + target.alloc->id(), query, {}, show);
        std::lock_guard lock(mutex);
        if (!line.empty()) write(line);
        return ended;
    };
    Status of_stderr;
    std::thread other([&] { of_stderr = follow(*second, "stderr", in.io.err); });
    auto shown = follow(client, "stdout", in.io.out);
    other.join();
    if (shown) shown = std::move(of_stderr);
    if (!shown) return fail(in, "Error following the logs: {}", shown.error());
    return kExitOk;
}

int alloc_logs(Invocation& in) {
    if (in.args.empty())
        return fail_text(in, in.on("job") ? "A job ID is required" : "An allocation ID is required");
    if (in.on("stdout") && in.on("stderr") && in.on("f"))
        return fail_text(
            in, "-f accepts only one of -stdout and -stderr. To follow both streams, omit both flags");
    auto wish = read_tail(in);
    if (!wish) return kExitError;
    auto client = make_client(in);
    if (!client) return kExitError;
    // A person usually looks for an error, whereas scripts expect only standard output.
    const bool shows_both = in.io.out_is_terminal && !in.on("stdout") && !in.on("stderr");
    const bool names_whole_job = shows_both && in.args.size() == 1 && !in.given("c") && !in.given("group") &&
                                 (in.on("job") || names_job(*client, in.args[0], "/v1/allocations"));
    if (names_whole_job) return print_job_logs(in, *client);
    auto target = pick_log_target(in, *client);
    if (!target && in.on("tail") && in.args.size() == 2 && parse_uint(in.args[0]))
        return fail(in, "-tail takes no number. Run: drover logs -n {} {}", in.args[0],
                    shell_word(in.args[1]));
    if (!target) return kExitError;
    const bool plain = !in.on("stdout") && !in.on("stderr") && wish->origin == "start";
    if (in.on("f") && plain) return follow_both(in, *client, *target);
    std::vector<std::string> types;
    if (in.on("stdout") || !in.on("stderr")) types.push_back("stdout");
    if (in.on("stderr") || (shows_both && !in.on("f"))) types.push_back("stderr");
    for (const auto& type : types) {
        api::QueryParams query = {{"task", target->task}, {"type", type}};
        auto shown =
            show_stream(in, *client, "/v1/client/fs/logs/" + target->alloc->id(), query, *wish, in.on("f"));
        if (!shown) return fail(in, "Error reading the {} log: {}", type, shown.error());
    }
    return kExitOk;
}

Row file_row(const Invocation& in, const model::AllocFileInfo& file) {
    auto bytes = std::max<int64_t>(file.size(), 0);
    Row row = {file.file_mode(),
               in.on("H") ? std::to_string(bytes) : format_bytes(static_cast<uint64_t>(bytes)),
               format_time(file.mod_time())};
    if (in.on("stat")) row.push_back(file.content_type());
    row.push_back(file.is_dir() ? file.name() + "/" : file.name());
    return row;
}

int alloc_fs(Invocation& in) {
    if (in.args.empty())
        return fail_text(in, in.on("job") ? "A job ID is required" : "An allocation ID is required");
    auto wish = read_tail(in);
    if (!wish) return kExitError;
    auto client = make_client(in);
    if (!client) return kExitError;
    auto alloc = pick_alloc_or_job(in, *client, in.args[0]);
    if (!alloc) return kExitError;
    auto path = in.args.size() == 2 ? in.args[1] : "/";
    api::QueryParams where = {{"path", path}};
    model::AllocFileInfo info;
    if (auto got = client->get_message("/v1/client/fs/stat/" + alloc->id(), info, where); !got)
        return fail_text(in, got.error());
    if (in.on("stat")) {
        in.io.line(table({{"Mode", "Size", "Modified Time", "Content Type", "Name"}, file_row(in, info)}));
        return kExitOk;
    }
    if (info.is_dir()) {
        auto files = get_list<model::AllocFileInfo>(*client, "/v1/client/fs/ls/" + alloc->id(), where);
        if (!files) return fail(in, "Error listing alloc dir: {}", files.error());
        std::vector<Row> rows = {{"Mode", "Size", "Modified Time", "Name"}};
        for (const auto& file : *files) rows.push_back(file_row(in, file));
        in.io.line(table(rows));
        return kExitOk;
    }
    Status shown;
    if (wish->origin == "start" && !in.on("f"))
        shown = client->stream("/v1/client/fs/cat/" + alloc->id(), where,
                               [&](std::string_view bytes) { return in.io.out(bytes), true; });
    else
        shown = show_stream(in, *client, "/v1/client/fs/stream/" + alloc->id(), where, *wish, in.on("f"));
    if (!shown) return fail_text(in, shown.error());
    return kExitOk;
}

}  // namespace

std::vector<Command> alloc_file_commands() {
    const Flag stream{"f", kBool, "Keep streaming new output."};
    const Flag tail{"tail", kBool, "Show only the end: 10 lines, unless -n or -c is given."};
    const Flag lines{"n", kInt, "The number of lines to show from the end."};
    const Flag bytes{"c", kInt, "The number of bytes to show from the end."};
    return {
        {.name = "alloc logs",
         .synopsis = "Prints or streams a task's logs",
         .usage = "[options] <allocation> [<task>]",
         .description =
             "On a terminal, shows both streams, and a job's name stands for `job logs`. Otherwise shows the "
             "task's standard output by default. With -f alone, streams both standard "
             "output and standard error from the beginning. With -f and -job, waits for a queued job.",
         .flags = {{"stderr", kBool, "Show the task's standard error."},
                   {"stdout", kBool, "Show the task's standard output."},
                   kByJob,
                   kGroup,
                   kTask,
                   stream,
                   tail,
                   lines,
                   bytes,
                   kVerbose},
         .args = {0, 2, "This command takes one or two arguments: <allocation> <task>"},
         .run = alloc_logs},
        {.name = "alloc fs",
         .synopsis = "Lists a directory or prints a file of an allocation",
         .usage = "[options] <allocation> [<path>]",
         .description = "The path is relative to the allocation directory.",
         .flags = {{"stat", kBool, "Show the file's metadata instead of its content."},
                   {"H", kBool, "Print sizes in bytes."},
                   kByJob,
                   kGroup,
                   stream,
                   tail,
                   lines,
                   bytes,
                   kVerbose},
         .args = {0, 2, "This command takes one or two arguments: <allocation> <path>"},
         .run = alloc_fs},
    };
}

}  // namespace drover::cli
