// SPDX-License-Identifier: Apache-2.0
// `completion`: the shell scripts. They only call `drover __complete`, so they need no update when commands
// change. Job names are untrusted, so no script lets the shell evaluate a candidate.
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "base/files.h"
#include "cli/framework/support.h"

namespace drover::cli {
namespace {

constexpr std::string_view kBashScript = R"script(# Completion of drover's commands for bash.
_drover() {
    local line=${COMP_LINE:0:COMP_POINT} words answer
    # Not COMP_WORDS, which is also cut at = and :. Without -r, so that a backslash keeps a word together.
    # shellcheck disable=SC2162
    IFS=$' \t' read -a words <<<"${line}x"
    words[-1]=${words[-1]%x}
    local kept=${words[-1]%"${words[-1]##*[=:]}"}
    COMPREPLY=()
    while IFS=$'\t' read -r answer _; do
        if [[ $answer == :files ]]; then
            compopt -o default
        else
            printf -v answer %q "${answer#"$kept"}"
            COMPREPLY+=("$answer")
        fi
    done < <("${words[0]/#\~/$HOME}" __complete "${words[@]:1}" 2>/dev/null)
}
complete -F _drover drover
)script";

constexpr std::string_view kZshScript = R"script(#compdef drover
# Completion of drover's commands for zsh.
_drover() {
    local answer program=${(Q)words[1]/#\~/$HOME}
    local -a offers
    for answer in ${(f)"$($program __complete "${(@Q)words[2,CURRENT-1]}" "${(Q)PREFIX}" 2>/dev/null)"}; do
        if [[ $answer == :files ]]; then
            compset -P '-*='
            _files
            return
        fi
        answer=${${answer//\\/\\\\}//:/\\:}
        offers+=("${answer/$'\t'/:}")
    done
    _describe drover offers
}
if [[ $funcstack[1] == _drover ]]; then _drover "$@"; else compdef _drover drover; fi
)script";

constexpr std::string_view kFishScript = R"script(# Completion of drover's commands for fish.
function __drover_complete
    set -l words (commandline -opc)
    set -l typed (commandline -ct | string unescape)
    set -l program (string replace -r '^~' $HOME -- $words[1])
    set -e words[1]
    for answer in ($program __complete $words "$typed" 2>/dev/null)
        if test "$answer" = :files
            set -l flag (string match -r -- '^-[^=]*=' "$typed")
            set -l path (string replace -r -- '^-[^=]*=' '' "$typed")
            printf '%s\n' "$flag"(__fish_complete_path "$path")
        else
            printf '%s\n' $answer
        end
    end
end
complete -c drover -f -a '(__drover_complete)'
)script";

// Adds the line that loads the script to each existing shell startup file, or removes it.
Status edit_startup_files(const Invocation& in, bool install) {
    constexpr std::pair<const char*, const char*> kLines[] = {
        {".bashrc", "source <(drover completion bash)\n"},
        {".zshrc",
         "(( $+functions[compdef] )) || { autoload -U compinit; compinit }; source <(drover completion "
         "zsh)\n"},
        {".config/fish/config.fish", "drover completion fish | source\n"}};
    const char* home = std::getenv("HOME");
    if (!home) return Error(Code::FailedPrecondition, "HOME is not set");
    bool found = false;
    for (const auto& [name, line] : kLines) {
        std::error_code missing;
        const std::string path =
            std::filesystem::canonical(join_path(home, name), missing);  // keeps symlinks intact
        struct stat info {};
        if (missing || ::stat(path.c_str(), &info) != 0) continue;
        found = true;
        DROVER_TRY(auto text, read_file(path));
        const auto at = ("\n" + text).find(fmt::format("\n{}", line));
        if ((at != std::string::npos) == install) continue;
        if (install)
            text += fmt::format("{}{}", text.empty() || text.ends_with('\n') ? "" : "\n", line);
        else
            text.erase(at, std::string_view(line).size());
        DROVER_CHECK(write_file_durable(path, text, info.st_mode & 0777));
        if (::chown(path.c_str(), info.st_uid, info.st_gid) != 0) return Error::from_errno("chown " + path);
        in.io.line("Updated " + path);
    }
    if (found) return {};
    return make_error(Code::NotFound, "{} has no .bashrc, .zshrc or .config/fish/config.fish", home);
}

int install_completion(Invocation& in) {
    const auto edited = edit_startup_files(in, in.command().name == "-autocomplete-install");
    return edited ? kExitOk : fail(in, "Error setting up completion: {}", edited.error());
}

int completion_script(Invocation& in) {
    const auto& shell = in.args[0];
    if (shell != "bash" && shell != "zsh" && shell != "fish")
        return fail(in, "Expected bash, zsh or fish, found {}", quoted(shell));
    in.io.out(shell == "bash" ? kBashScript : shell == "zsh" ? kZshScript : kFishScript);
    return kExitOk;
}

}  // namespace

std::vector<Command> completion_commands() {
    return {
        {.name = "completion",
         .synopsis = "Prints a shell completion script",
         .usage = "<bash|zsh|fish>",
         .description = "The script completes commands, flags, jobs, nodes and allocations. The Debian "
                        "package installs it. Otherwise, add one line to your shell's startup file:\n\nbash: "
                        "source <(drover completion bash)\n\nzsh, after compinit: source <(drover completion "
                        "zsh)\n\nfish: drover completion fish | source",
         .general = General::None,
         .args = one_argument("bash, zsh or fish"),
         .run = completion_script},
        {.name = "-autocomplete-install",
         .synopsis = "Adds completion to the shells' startup files",
         .general = General::None,
         .run = install_completion,
         .hidden = true},
        {.name = "-autocomplete-uninstall",
         .synopsis = "Removes completion from the shells' startup files",
         .general = General::None,
         .run = install_completion,
         .hidden = true},
    };
}

}  // namespace drover::cli
