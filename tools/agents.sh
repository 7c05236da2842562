# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=sh
# Runs agents from this checkout's release build (or that of $DROVER_PRESET), in the background and as root if possible.
# Sourced by drover-up and examples/cluster, after steps.sh. Each agent has NAME.pid and NAME.log in $state.
preset=${DROVER_PRESET:-release}
drover=$PWD/build/$preset/bin/drover
# Ignore any cluster address or token in the environment, so that commands reach only the local agents.
for name in ADDR REGION NAMESPACE TOKEN HTTP_AUTH; do unset "NOMAD_$name" "DROVER_$name"; done
probe_privileges

# The pid file may predate a reboot, so its pid may belong to another program.
# shellcheck disable=SC2154  # the sourcing script sets $state
alive() { # NAME
    [ -f "$state/$1.pid" ] || return 1
    case $($as_root readlink "/proc/$(cat "$state/$1.pid")/exe") in
        "$(readlink -m "$drover")" | "$(readlink -m "$drover") (deleted)") return 0 ;;  # deleted: rebuilt since
    esac
    return 1
}

# sudo runs in the foreground, so that it can prompt for a password. The agent gets its own session to outlive sudo
# and the terminal. The inner shell writes the pid file, since sudo's pid differs from the agent's.
launch() { # NAME ARGS...
    files=$state/$1
    shift
    [ -d "$state" ] || mkdir -m 0700 "$state"
    # shellcheck disable=SC2016  # the inner shell expands its arguments
    $as_root setsid -w sh -c 'drover=$0 files=$1; shift; "$drover" agent "$@" >>"$files.log" 2>&1 </dev/null &
        echo $! >"$files.pid"' "$drover" "$files" "$@"
}

# Retries the command until it succeeds. If the agent exits first, its log has the reason.
await() { # NAME SECONDS COMMAND...
    who=$1 seconds=$2 deadline=$(($(date +%s) + $2))
    shift 2
    while [ "$(date +%s)" -le "$deadline" ]; do
        ! "$@" >/dev/null 2>&1 || return 0
        alive "$who" || { sleep 0.2; alive "$who"; } || { tail -20 "$state/$who.log" >&2; return 1; }
        sleep 0.1
    done
    tail -20 "$state/$who.log" >&2
    echo "    $who was not ready within $seconds s; its log is $state/$who.log" >&2
    return 1
}

end_agent() { # NAME [SIGNAL]
    $as_root kill "-${2:-INT}" "$(cat "$state/$1.pid")"
    deadline=$(($(date +%s) + 60))
    while alive "$1"; do
        if [ "$(date +%s)" -gt "$deadline" ]; then
            echo "$1 (PID $(cat "$state/$1.pid")) has not stopped within 60 s; its log is $state/$1.log" >&2
            return 1
        fi
        sleep 0.1
    done
}
