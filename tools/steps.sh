# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=sh
# Sourced by drover-up and run-tests: numbered steps with their time, colour on terminals only.
. tools/machine.sh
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

# probe_npm PRESET: leaves the web UI out of the build while its packages cannot be downloaded (app/ui/CMakeLists.txt).
probe_npm() {
    ui=build/$1/ui
    [ -z "$(find "$ui/installed" -newer app/ui/package-lock.json 2>/dev/null)" ] || return 0
    mkdir -p "$ui" && cp app/ui/package.json app/ui/package-lock.json "$ui" || return
    echo "    downloading the web UI's packages (at most 2 minutes)"
    if (cd "$ui" && timeout --foreground -k 5 120 npm ci --include=dev --ignore-scripts --no-audit --no-fund \
        --no-update-notifier --prefer-offline --fetch-retries=0 --fetch-timeout=20000) >build/npm.log 2>&1; then
        rm -f "$ui/no-registry"
    else
        : >"$ui/no-registry"
        echo "    npm failed (see build/npm.log), so this build will have no web UI"
    fi
}

# build PRESET [TARGET]: shows the time that remains, and writes the details to build/build-PRESET.log.
build() {
    configure "$1" || return 1
    remove_stale_pch "build/$1"
    tools/build_progress.py "build/$1" "${2:-all}" --jobs "$(build_jobs)" --log "build/build-$1.log"
}
