// SPDX-License-Identifier: Apache-2.0
// completion: the scripts for the shells. They know nothing but how to ask `drover __complete`
// (complete.cpp), so they never grow old. Names of jobs are other people's text: no script lets the shell
// evaluate an answer.
#include "cli/framework/support.h"
#include "cli/framework/verbs_comfort.h"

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

}  // namespace

int completion_script(Invocation& in) {
    const auto& shell = in.args[0];
    if (shell != "bash" && shell != "zsh" && shell != "fish")
        return fail(in, "Expected bash, zsh or fish, found {}", quoted(shell));
    in.io.out(shell == "bash" ? kBashScript : shell == "zsh" ? kZshScript : kFishScript);
    return kExitOk;
}

}  // namespace drover::cli
