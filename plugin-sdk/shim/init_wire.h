// SPDX-License-Identifier: Apache-2.0
// The files and frames by which RuntimeDriver talks to a sandbox's init. An init outlives upgrades of its
// plugin, so names and numbers are only added.
#pragma once
#include <cstdint>

namespace drover::shim {

// The init's directory in the sandbox, which only root can enter, and its files.
constexpr char kInitDir[] = "/.drover-sandbox";
constexpr char kInitProgram[] = "init";
constexpr char kInitPayload[] = "payload";  // a spec (shim_wire.h); the command is its second Arg
constexpr char kInitSocket[] = "socket";
constexpr char kInitStatus[] = "status";

// The status file is empty until the init has tried to start the command. Then it begins with one of these.
constexpr char kInitStarted = '+';  // followed by the command's wait status in decimal, once it has ended
constexpr char kInitFailed = '-';   // followed by the reason

constexpr uint32_t kInitChunkBytesMax = 32 << 10;  // of input or output in one frame

// A connection carries one signal or one command, and ends with Done or Failed. Closing it earlier ends the
// command. The comments give the meaning of InitFrame::value; "size" counts the bytes that follow the frame.
enum class InitFrameType : uint32_t {
    // To the init:
    Signal = 1,        // the signal, for the task's command
    SignalAll = 2,     // the signal, for all processes
    Exec = 3,          // the size of a spec like the payload's, with arguments only
    ExecTerminal = 4,  // likewise
    Stdin = 5,         // size
    StdinClosed = 6,
    Resize = 7,  // rows << 16 | columns
    // From the init:
    Done = 100,    // the command's wait status, or 0 for a signal
    Failed = 101,  // errno
    Stdout = 102,  // size
    Stderr = 103,  // size
};

struct InitFrame {
    InitFrameType type = {};
    uint32_t value = 0;
};

}  // namespace drover::shim
