// SPDX-License-Identifier: Apache-2.0
// fmt: finds the files, and replaces those whose layout (hcl/formatter.h) differs.
#include <sys/stat.h>
#include <unistd.h>

#include <climits>
#include <istream>

#include "base/files.h"
#include "cli/framework/support.h"
#include "cli/framework/verbs_comfort.h"
#include "hcl/formatter.h"
#include "hcl/limits.h"

namespace drover::cli {
namespace {

// In one step, with its mode and owner. A link stays one: what it leads to is replaced.
Status replace_source(const std::string& path, const std::string& text) {
    char real[PATH_MAX];
    struct stat before {};
    if (!::realpath(path.c_str(), real) || ::stat(real, &before) != 0 || ::access(real, W_OK) != 0)
        return Error::from_errno(path);
    DROVER_CHECK(write_file_durable(real, text, before.st_mode & 0777u));
    if (::chown(real, before.st_uid, before.st_gid) != 0 && errno != EPERM) return Error::from_errno(path);
    return {};
}

// Goes on after a file that fails, so that one run tells of all.
class FmtRun {
 public:
    explicit FmtRun(Invocation& in) : in_(in) {}

    void argument(const std::string& path) {
        if (path == "-") return note(standard_input());
        struct stat about {};
        if (::stat(path.c_str(), &about) != 0) return note(Error::from_errno(path));
        if (S_ISDIR(about.st_mode)) return note(directory(path));
        if (S_ISREG(about.st_mode)) return note(file(path));
        note(make_error(Code::InvalidArgument, "{}: expected a file or a directory, found a pipe or a device",
                        path));
    }
    int exit_code() const { return failed_ || (differs_ && in_.on("check")) ? kExitError : kExitOk; }

 private:
    Status directory(const std::string& path) {
        DROVER_TRY(const auto names, list_dir(path));
        for (const auto& name : names) {
            const auto inner = path == "." ? name : join_path(path, name);
            struct stat about {};
            // No links: they may lead out of what was named, or in circles.
            if (name.starts_with('.') || ::lstat(inner.c_str(), &about) != 0) continue;
            if (S_ISDIR(about.st_mode) && in_.on("recursive")) note(directory(inner));
            if (S_ISREG(about.st_mode) && (name.ends_with(".hcl") || name.ends_with(".nomad")))
                note(file(inner));
        }
        return {};
    }
    Status file(const std::string& path) {
        DROVER_TRY(const auto text, read_file(path, hcl::kSourceBytesMax));
        DROVER_TRY(const auto laid, hcl::format_source(text, path));
        if (!in_.on("check") && !in_.on("write") && !in_.on("list")) in_.io.out(laid);
        if (laid == text) return {};
        differs_ = true;
        if (in_.on("write") && !in_.on("check")) DROVER_CHECK(replace_source(path, laid));
        if (in_.on("list")) in_.io.data_line(path);
        return {};
    }
    Status standard_input() {
        std::string text(hcl::kSourceBytesMax + 1, '\0');  // one more, which the parser refuses
        in_.io.in->read(text.data(), static_cast<std::streamsize>(text.size()));
        text.resize(static_cast<size_t>(in_.io.in->gcount()));
        DROVER_TRY(const auto laid, hcl::format_source(text, "<stdin>"));
        differs_ = differs_ || laid != text;
        if (!in_.on("check")) in_.io.out(laid);
        return {};
    }
    void note(const Status& status) {
        if (status) return;
        failed_ = true;
        in_.io.error_line(status.error().message());
    }

    Invocation& in_;
    bool differs_ = false, failed_ = false;
};

}  // namespace

int fmt_files(Invocation& in) {
    FmtRun run(in);
    if (in.args.empty()) run.argument(".");
    for (const auto& path : in.args) run.argument(path);
    return run.exit_code();
}

}  // namespace drover::cli
