#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# Functions for the cases. Files whose names begin with a dot are not compared.

# submit SBATCH_ARGUMENT...: sets $job, and records the number for normalization.
submit() {
    job=$(sbatch --parsable "$@") || exit
    echo "$job" >>.jobs
}

await() { until "$@"; do sleep 1; done; }

# Slurm's accounting lags: for some seconds a record can be missing, or be incomplete and named "allocation".
has_ended() {
    local states
    [ -z "$(squeue -h -j "$1")" ] || return
    states=$(sacct -nPX -j "$1" -o State,JobName) || exit
    [[ $states && ! $states =~ PENDING|RUNNING|REQUEUED|allocation ]] &&
        [ "$(wc -l <<<"$states")" -ge "$(squeue -h -r -t all -j "$1" | wc -l)" ]
}

# finish [JOB]: waits for the job's end, and prints its states and exit codes.
finish() {
    await has_ended "${1:-$job}"
    sacct -nPX -j "${1:-$job}" -o JobID,State,ExitCode | sort -V
}

run() { submit "$@" && finish "$job"; }

# `ask restart` restarts the cluster's daemons. `ask USER COMMAND` runs the command as another user.
ask() {
    echo "$*" >.next && mv .next .request
    while [ -e .request ]; do sleep 0.1; done
    cat .reply
}

status() { "$@"; echo "$1 exited with $?"; }

# Prints whether a command fails with a message, whose wording may differ.
refused() {
    if ! "$@" >/dev/null 2>.error && [ -s .error ]; then echo "refused: $*"; else echo "accepted: $*"; fi
}

# show NAME...: prints the SLURM_ variables with these names.
show() {
    local name line=
    for name in "${@/#/SLURM_}"; do line+=" $name=${!name-unset}"; done
    echo "${line# }"
}

# listen NAME: creates NAME.signalled on SIGUSR1, and returns when .stop exists.
listen() {
    listener=$1
    trap 'touch "$listener.signalled"' USR1
    touch ".$listener"
    until [ -e .stop ]; do (trap '' USR1; sleep 1); done 2>/dev/null
}

# Submits a job in which both the script and a step listen.
submit_listeners() {
    submit "$@" <<<$'#!/bin/bash\nsrun bash -c "listen task" &\nlisten script\nwait'
    await test -e .script -a -e .task
}

# Ends that job, after a signal has had time to reach both.
finish_listeners() {
    await compgen -G '*.signalled' >/dev/null
    sleep 3
    touch .stop
    finish "$job"
}

export -f await show listen
