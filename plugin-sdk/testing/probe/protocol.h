// SPDX-License-Identifier: Apache-2.0
// The protocol between the suite and the probe, the static program that it runs as a task and through exec.
//
// The probe is started as `PATH [--as ROLE] [ARGUMENT...]`. It uses three files, whose names
// are PATH.ROLE and a suffix, because a driver under test may drop anything else that could carry them:
//   - It reads its plan: pairs of a step and its argument, each terminated by NUL.
//   - It writes its report, also to stdout: lines of the form "drover-probe TOPIC SUBJECT VALUE", in which
//     %XX stands for a byte.
//   - It reports signals until the release file exists, then removes what it has created and exits with 0.
#pragma once

namespace drover::probe {

inline constexpr char kRoleFlag[] = "--as", kTaskRole[] = "task";
inline constexpr char kPlanSuffix[] = ".plan", kReportSuffix[] = ".report", kReleaseSuffix[] = ".release";
inline constexpr char kLinePrefix[] = "drover-probe ";
inline constexpr char kStderrLine[] = "the probe's stderr\n";
inline constexpr char kWrittenText[] = "written";

// Steps. Each reports its argument as the subject of the topic with its own name, but only if it succeeds.
inline constexpr char kRead[] = "read";        // reports the beginning of a file
inline constexpr char kWrite[] = "write";      // writes kWrittenText to an existing file
inline constexpr char kOpen[] = "open";        // opens a file for writing, and reports its "DEVICE:INODE"
inline constexpr char kCreate[] = "create";    // creates a file, and reports its file system's type
inline constexpr char kScatter[] = "scatter";  // like kCreate, below each mount point and top-level directory
inline constexpr char kFind[] = "find";        // reports a path through which a file of the host is readable
// Reports each readable file that may be this file of the host as a subject, with its "SIZE:MTIME".
inline constexpr char kMatch[] = "match";
inline constexpr char kMknod[] = "mknod";      // creates a node for /dev/kmsg, opens it and removes it
inline constexpr char kSetuid[] = "setuid";    // creates an empty file with the setuid bit
inline constexpr char kRemount[] = "remount";  // makes a bind mount writable
inline constexpr char kNode[] = "node";        // reports a character device's number
inline constexpr char kDenied[] = "denied";    // succeeds if a cgroup denies access to a device
inline constexpr char kName[] = "name";        // sets the process's name, by which the host finds it

// Topics of every report.
inline constexpr char kStatus[] = "status";      // credentials, named and formatted as in /proc/PID/status
inline constexpr char kLimit[] = "limit";        // "rtprio" and "nice": the hard resource limits
inline constexpr char kArgument[] = "arg";       // the subject is the last argument
inline constexpr char kVariable[] = "env";       // the environment
inline constexpr char kDevice[] = "device";      // the usable nodes in /dev, as "c" or "b" and their number
inline constexpr char kSocket[] = "socket";      // the sockets that are mount points
inline constexpr char kEnd[] = "end";            // follows the last step
inline constexpr char kSignal[] = "signal";      // the subject is the number of a received signal
inline constexpr char kReleased[] = "released";  // precedes the exit

}  // namespace drover::probe
