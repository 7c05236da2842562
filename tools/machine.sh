# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=sh
# Finds out what this machine allows. It runs before packages are installed, so it uses only Debian's essential ones.

# Succeeds if sudo can run commands without a further prompt. Asks for the password only on a terminal.
authorize_sudo() {
    command -v sudo >/dev/null || return
    sudo -n true 2>/dev/null || { [ -t 0 ] && timeout --foreground 120 sudo -v; }
}

# Sets $as_root to the prefix for commands that need root, and $restriction to the reason why tasks and tests cannot be
# isolated. Each can be empty.
# shellcheck disable=SC2034  # the sourcing script reads them
probe_privileges() {
    as_root='' restriction=''
    if [ "$(id -u)" != 0 ]; then
        authorize_sudo || { restriction="there is no root access"; return; }
        as_root=sudo
    fi
    if ! $as_root sh -c '[ -w /sys/fs/cgroup/cgroup.procs ] || [ -w /sys/fs/cgroup/memory/cgroup.procs ]'; then
        restriction="cgroups are read-only"
    elif ! $as_root unshare --mount --pid --net true 2>/dev/null; then
        restriction="namespaces are not allowed"
    fi
}

# Asks for the password again if sudo has forgotten it during the build.
renew_sudo() {
    [ -z "$as_root" ] || authorize_sudo || { echo "sudo got no password. Run $0 again to continue." >&2; return 1; }
}

# require_disk_space GB: fails unless the checkout is writable, and build/ can grow to this size.
require_disk_space() {
    if ! mkdir -p build 2>/dev/null || [ ! -w build ]; then
        echo "$(id -un) cannot write to $PWD/build. Use a checkout that belongs to this user." >&2
        return 1
    fi
    free_mb=$(($(df -m --output=avail build | tail -1)))
    [ "$free_mb" -lt "${1}000" ] && [ $((free_mb + $(du -sm build 2>/dev/null | cut -f1))) -lt "${1}000" ] || return 0
    echo "$PWD/build needs about $1 GB, but its disk has only $free_mb MB free." >&2
    return 1
}

# Prints how many compilers may run at once. A container often sees more cores than it has memory for.
build_jobs() {
    memory_mb=$(awk '/^MemTotal:/ { print int($2 / 1024) }' /proc/meminfo)
    for file in /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes; do
        limit=$(grep -sx '[0-9]*' "$file") || continue
        memory_mb=$((limit / 1048576 < memory_mb ? limit / 1048576 : memory_mb))
    done
    jobs=$((memory_mb / 1500 < $(nproc) ? memory_mb / 1500 : $(nproc)))
    echo "${CMAKE_BUILD_PARALLEL_LEVEL:-$((jobs > 0 ? jobs : 1))}"
}

is_listening() { grep -qsE "^ *[0-9]+: (0+|0100007F):$(printf %04X "$1") [0:]+ 0A " /proc/net/tcp /proc/net/tcp6; }
