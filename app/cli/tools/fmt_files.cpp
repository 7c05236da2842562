// SPDX-License-Identifier: Apache-2.0
// `fmt`: finds HCL files and rewrites those that hcl/formatter.h would change.
#include <sys/stat.h>
#include <unistd.h>

#include <climits>
#include <istream>

#include "base/files.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "hcl/formatter.h"
#include "hcl/limits.h"

namespace drover::cli {
namespace {

// Replaces a file atomically, keeping its mode and owner. For a symlink, replaces the target.
Status replace_source(const std::string& path, const std::string& text) {
    char real[PATH_MAX];
    struct stat before {};
    if (!::realpath(path.c_str(), real) || ::stat(real, &before) != 0 || ::access(real, W_OK) != 0)
        return Error::from_errno(path);
    DROVER_CHECK(write_file_durable(real, text, before.st_mode & 0777u));
    if (::chown(real, before.st_uid, before.st_gid) != 0 && errno != EPERM) return Error::from_errno(path);
    return {};
}

// One run of `drover fmt`. It continues after an error, so that all invalid files are reported.
class FmtRun {
 public:
    explicit FmtRun(Invocation& in) : in_(in) {}

    void argument(const std::string& path) {
        if (path == "-") return report(standard_input());
        struct stat file_stat {};
        if (::stat(path.c_str(), &file_stat) != 0) return report(Error::from_errno(path));
        if (S_ISDIR(file_stat.st_mode)) return report(directory(path));
        if (S_ISREG(file_stat.st_mode)) return report(file(path));
        report(make_error(Code::InvalidArgument,
                          "{}: expected a file or a directory, found a pipe or a device", path));
    }
    int exit_code() const { return failed_ || (differs_ && in_.on("check")) ? kExitError : kExitOk; }

 private:
    Status directory(const std::string& path) {
        DROVER_TRY(const auto names, list_dir(path));
        for (const auto& name : names) {
            const auto inner = path == "." ? name : join_path(path, name);
            struct stat file_stat {};
            // Skip symlinks, which may leave the directory or form a cycle.
            if (name.starts_with('.') || ::lstat(inner.c_str(), &file_stat) != 0) continue;
            if (S_ISDIR(file_stat.st_mode) && in_.on("recursive")) report(directory(inner));
            if (S_ISREG(file_stat.st_mode) && (name.ends_with(".hcl") || name.ends_with(".nomad")))
                report(file(inner));
        }
        return {};
    }
    Status file(const std::string& path) {
        DROVER_TRY(const auto text, read_file(path, hcl::kSourceBytesMax));
        DROVER_TRY(const auto formatted, hcl::format_source(text, path));
        if (!in_.on("check") && !in_.on("write") && !in_.on("list")) in_.io.out(formatted);
        if (formatted == text) return {};
        differs_ = true;
        if (in_.on("write") && !in_.on("check")) DROVER_CHECK(replace_source(path, formatted));
        if (in_.on("list")) in_.io.data_line(path);
        return {};
    }
    Status standard_input() {
        // One extra byte lets the parser detect oversized input.
        std::string text(hcl::kSourceBytesMax + 1, '\0');
        in_.io.in->read(text.data(), static_cast<std::streamsize>(text.size()));
        text.resize(static_cast<size_t>(in_.io.in->gcount()));
        DROVER_TRY(const auto formatted, hcl::format_source(text, "<stdin>"));
        differs_ = differs_ || formatted != text;
        if (!in_.on("check")) in_.io.out(formatted);
        return {};
    }
    void report(const Status& status) {
        if (status) return;
        failed_ = true;
        in_.io.error_line(status.error().message());
    }

    Invocation& in_;
    bool differs_ = false, failed_ = false;
};

int fmt_files(Invocation& in) {
    FmtRun run(in);
    if (in.args.empty()) run.argument(".");
    for (const auto& path : in.args) run.argument(path);
    return run.exit_code();
}

}  // namespace

std::vector<Command> fmt_commands() {
    return {
        {.name = "fmt",
         .synopsis = "Formats job and configuration files",
         .usage = "[options] [<path>...]",
         .description = "Indents and aligns HCL files, changing only whitespace. For a directory, formats "
                        "its *.hcl and *.nomad files; the default is the current directory. The path \"-\" "
                        "formats standard input to standard output.",
         .general = General::None,
         .flags = {{"check", kBool, "Change nothing, and exit with 1 if a file needs formatting."},
                   {"list", kBool, "Print the names of files that need formatting.", "true"},
                   {"write", kBool,
                    "Overwrite the files. With -write=false -list=false, print the result instead.", "true"},
                   {"recursive", kBool, "Also format files in subdirectories."}},
         .args = {0, kUnlimitedArgs},
         .run = fmt_files},
    };
}

}  // namespace drover::cli
