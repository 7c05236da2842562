// SPDX-License-Identifier: Apache-2.0
// The parts of the probe; protocol.h describes what it does. It has no C++ runtime, and may use only C
// library functions whose types are the same in glibc and musl.
#pragma once
#include <dirent.h>

#include "base/sys/proc.h"
#include "plugin-sdk/testing/probe/protocol.h"

namespace drover::probe {

using Path = sys::Text<4096>;
using Number = sys::Text<48>;

// Copies all later report lines to a file, if it can be created.
void copy_report_to(const char* path);
void report(const char* topic, const char* subject, const char* value = "");

// Reports the topics that need no step.
void report_facts();

void run_step(const char* step, const char* argument);
void undo_step(const char* step, const char* argument);

// Reads as much of a file as fits, and terminates it with NUL. Returns the size, or -1.
ssize_t read_into(const char* path, char* buffer, size_t capacity);
// Returns the mount points, each terminated by NUL, followed by an empty one. Without /proc, there are none.
const char* mount_points();

inline const char* next_string(const char* text) {
    return text + std::strlen(text) + 1;
}

// Calls `visit` with the path of each entry of a directory, except hidden ones.
template <class Visit>
void for_each_entry(const char* dir, const Visit& visit) {
    DIR* entries = ::opendir(dir);
    if (!entries) return;
    const char* separator = std::strcmp(dir, "/") == 0 ? "" : "/";
    while (const dirent* entry = ::readdir(entries))
        if (entry->d_name[0] != '.') visit(Path().add(dir).add(separator).add(entry->d_name).c_str());
    ::closedir(entries);
}

}  // namespace drover::probe
