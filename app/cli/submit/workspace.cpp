// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/workspace.h"

#include <filesystem>
#include <fstream>

#include "base/files.h"
#include "base/strings.h"

namespace drover::cli {
namespace {

namespace fs = std::filesystem;

constexpr const char* kLocalDir = "/local";

bool leaves_directory(const fs::path& relative) {
    return relative.empty() || relative.is_absolute() || *relative.lexically_normal().begin() == "..";
}

// Tasks get these directories from their node or image.
bool is_installed_path(const fs::path& path) {
    const auto normal = path.lexically_normal().string();
    return std::ranges::any_of(std::array{"/bin/", "/etc/", "/lib/", "/lib64/", "/opt/", "/sbin/", "/usr/"},
                               [&](const char* directory) { return normal.starts_with(directory); });
}

bool is_script_file(const fs::path& path) {
    std::error_code error;
    if (!fs::is_regular_file(path, error)) return false;
    std::array<char, 2> start{};
    std::ifstream(path).read(start.data(), start.size());
    return has_script_extension(path.string()) || start == std::array{'#', '!'};
}

Result<std::string> read_script(const fs::path& path, const std::string& word) {
    auto text = read_file(path.string(), kScriptBytesMax);
    if (!text && text.error().code() != Code::ResourceExhausted) return text;
    if (text && text->find('\0') == std::string::npos && valid_utf8(*text) == *text) return text;
    return make_error(
        Code::InvalidArgument,
        "{:?} cannot be sent with the run, because it is not UTF-8 text of at most {} KiB: put it in "
        "a shared volume or an image",
        word, kScriptBytesMax >> 10);
}

// Attaches the first script that the command names, unless the task can already read it.
Status attach_script(const model::Namespace& ns, const fs::path& directory, RunSpec& spec) {
    for (auto& word : spec.command) {
        const fs::path typed(word), path = directory / typed;
        std::error_code error;
        const bool is_program = &word == spec.command.data() && word.find('/') != std::string::npos &&
                                fs::is_regular_file(path, error);
        if (!is_program && !is_script_file(path)) continue;
        if (typed.is_absolute() && (is_installed_path(typed) || find_shared_path(ns, typed))) continue;
        DROVER_TRY(auto text, read_script(path, word));
        if (text.empty()) return check_script_text(word, text);
        // A path that leads elsewhere is the only kind of argument that must change.
        if (typed.is_absolute() || std::ranges::count(typed, fs::path("..")) > 0)
            word = "./" + typed.filename().string();
        spec.script = {fs::path(word).lexically_normal().string(), std::move(text)};
        break;
    }
    return {};
}

Status resolve_output(const model::Namespace& ns, const fs::path& directory, RunSpec& spec) {
    if (spec.output.empty()) return {};
    const auto shared = find_shared_path(ns, directory / spec.output);
    if (!shared || shared->read_only)
        return make_error(
            Code::InvalidArgument,
            "-output {:?} is not in a writable shared volume of namespace {:?}: see `drover namespace "
            "status {}`, or redirect the output of this command",
            spec.output, ns.name(), ns.name());
    spec.output = shared->path;
    return check_utf8("the output path", spec.output);
}

}  // namespace

std::optional<SharedPath> find_shared_path(const model::Namespace& ns, const fs::path& path) {
    std::optional<SharedPath> found;
    size_t shortest = SIZE_MAX;
    std::error_code error;
    for (const auto& volume : ns.runs().volumes()) {
        const auto rest =
            fs::weakly_canonical(path, error).lexically_relative(fs::canonical(volume.path(), error));
        const size_t length = rest == "." ? 0 : rest.native().size();
        if (leaves_directory(rest) || length >= shortest) continue;
        shortest = length;
        found = {length == 0 ? volume.path() : join_path(volume.path(), rest.native()), volume.read_only()};
    }
    return found;
}

Status check_script_text(const std::string& name, const std::string& text) {
    if (text.empty()) return make_error(Code::InvalidArgument, "the script {:?} is empty", name);
    const auto first_line = text.substr(0, text.find('\n'));
    if (!first_line.ends_with('\r')) return {};
    return make_error(
        Code::InvalidArgument,
        "the script {0:?} has Windows line ends (CRLF): convert it with `sed -i 's/\\r$//' {0}`", name);
}

Result<std::string> inspect_script(const std::vector<std::string>& command) {
    const auto word = std::ranges::find_if(command, [](const auto& one) { return is_script_file(one); });
    const auto text = word == command.end() ? "" : read_file(*word, kScriptBytesMax).value_or("");
    if (text.empty()) return std::string();
    // Other interpreters accept CRLF.
    const auto program = fs::path(command[0]).filename();
    if (word == command.begin() || program == "sh" || program == "bash" || program == "zsh")
        DROVER_CHECK(check_script_text(*word, text));
    if (("\n" + text).find("\n#SBATCH") == std::string::npos) return std::string();
    return fmt::format("The #SBATCH lines of {0} are ignored. To apply them: drover slurm sbatch {0}", *word);
}

Status check_utf8(std::string_view what, const std::string& text) {
    if (valid_utf8(text) == text) return {};
    return make_error(Code::InvalidArgument,
                      "{} {:?} is not valid UTF-8, which jobs require: rename or encode it", what,
                      valid_utf8(text));
}

bool has_script_extension(const std::string& path) {
    const auto extension = to_lower(fs::path(path).extension().string());
    return std::ranges::any_of(std::array{".bash", ".jl", ".js", ".lua", ".pl", ".py", ".r", ".rb", ".sh"},
                               [&](const char* known) { return extension == known; });
}

Result<std::string> choose_workspace(const model::Namespace& ns, const std::string& directory,
                                     RunSpec& spec) {
    DROVER_CHECK(resolve_output(ns, directory, spec));
    auto& program = spec.command[0];
    if (program.find('/') == std::string::npos && has_script_extension(program) &&
        is_script_file(fs::path(directory) / program))
        program.insert(0, "./");
    if (const auto shared = find_shared_path(ns, directory)) {
        DROVER_CHECK(check_utf8("the current directory", shared->path));
        spec.work_dir = shared->path;
        // The exec driver refuses a relative command outside the working directory.
        if (!program.starts_with('/') && leaves_directory(program))
            program = join_path(spec.work_dir, program);
        // It also searches that directory before PATH, where a teammate's file could shadow the program.
        if (spec.image.empty() && program.find_first_of("/=") == std::string::npos &&
            !program.starts_with('-'))
            spec.command.insert(spec.command.begin(), "/usr/bin/env");
        return std::string();
    }
    DROVER_CHECK(attach_script(ns, directory, spec));
    if (spec.script || spec.image.empty()) spec.work_dir = kLocalDir;
    const auto start = spec.script ? fmt::format("in {} with a copy of {}", kLocalDir, spec.script->path)
                       : spec.image.empty() ? fmt::format("in the empty directory {}", kLocalDir)
                                            : "in the image's working directory";
    return fmt::format("This directory is not in a shared volume, so the run starts {}", start);
}

}  // namespace drover::cli
