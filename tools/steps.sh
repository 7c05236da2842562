# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=sh
# Sourced by drover-up and run-tests: numbered steps with their time, colour on terminals only.
if [ -t 1 ]; then bold=$(printf '\033[1m'); green=$(printf '\033[32m'); red=$(printf '\033[31m'); off=$(printf '\033[0m')
else bold=; green=; red=; off=; fi
step_number=0

# step "what it does" command args...: prints the step, runs the command, prints how long it took.
step() {
    step_number=$((step_number + 1))
    step_what=$1
    shift
    echo "${bold}[$step_number] $step_what${off}"
    step_start=$(date +%s)
    if "$@"; then
        echo "    ${green}done${off} in $(($(date +%s) - step_start)) s"
    else
        step_rc=$?
        echo "    ${red}failed${off} (exit code $step_rc): $*" >&2
        return "$step_rc"
    fi
}

# configure PRESET, unless that was done since the presets last changed.
configure() {
    if [ -f "build/$1/build.ninja" ] && [ -z "$(find CMakePresets.json -newer "build/$1/build.ninja" 2>/dev/null)" ]; then
        return 0
    fi
    mkdir -p build
    cmake --preset "$1" >"build/configure-$1.log" 2>&1 || { cat "build/configure-$1.log"; return 1; }
}

# remove_stale_pch BUILD_DIR: removes each precompiled header that contains a system header replaced since. Packages
# install files with an old modification time, so ninja would keep the precompiled header and the compiler refuse it.
remove_stale_pch() {
    find "$1" -name '*.pch' -printf '%P\n' | while read -r pch; do
        # shellcheck disable=SC2016  # the inner shell expands its arguments
        replaced=$(ninja -C "$1" -t deps "$pch" | sed -n 's|^ *\(/usr/\)|\1|p' |
            xargs -r sh -c 'find -H "$@" -cnewer "$0"' "$1/$pch" 2>&1) || :
        [ -z "$replaced" ] || rm "$1/$pch"
    done
}

# build PRESET [target]: ninja's line is the progress.
build() {
    configure "$1" || return 1
    remove_stale_pch "build/$1"
    if [ -t 1 ]; then
        cmake --build --preset "$1" ${2:+--target "$2"}
        return
    fi
    # Without a terminal: a line each 50 steps while it goes, and the errors when it fails.
    build_log=build/build-$1.log
    rm -f "$build_log.failed"
    { cmake --build --preset "$1" ${2:+--target "$2"} 2>&1 || : >"$build_log.failed"; } | {
        count=0
        while IFS= read -r line; do  # not awk: Debian's reads a pipe in blocks, and would tell it late
            printf '%s\n' "$line" >&3
            case $line in '['*/*']'*) count=$((count + 1)) ;; *) continue ;; esac
            [ $((count % 50)) != 0 ] || echo "    ${line%% *}"
        done 3>"$build_log"
    }
    [ -e "$build_log.failed" ] || return 0
    rm -f "$build_log.failed"
    grep -A30 'FAILED\|error:' "$build_log" | head -200
    return 1
}
