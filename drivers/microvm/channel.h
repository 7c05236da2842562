// SPDX-License-Identifier: Apache-2.0
// The protocol between the relay and the guest's init, and between the plugin and the relay: a stream of
// frames, each for one session. Session 0 is the task, and the others are `exec` commands.
//
// A relay outlives the plugin that started it, so numbers and layouts must never change.
#pragma once
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

namespace drover::microvm {

inline constexpr std::string_view kReturnedDir = "/alloc/data/";
inline constexpr uint32_t kVsockPort = 1024;
inline constexpr size_t kPayloadBytesMax = 256 << 10;
inline constexpr size_t kWordBytesMax = 128 << 10;  // the kernel's limit on an argument or a variable
inline constexpr size_t kChunkBytes = 16 << 10;
// A session may have this many bytes of input, and of output, that the receiver has not acknowledged. A slow
// reader therefore delays only its own session.
inline constexpr size_t kWindowBytes = 64 << 10;

// The comments give the payload: a struct, a text, or a struct followed by a text.
enum class Message : uint32_t {
    // From the guest.
    Hello = 1,
    Started = 2,
    Stdout = 3,  // bytes
    Stderr = 4,  // bytes
    Exit = 5,    // ExitInfo, and the reason if the command could not be started
    // In both directions.
    Ack = 6,  // uint32_t: bytes consumed
    // To the guest, for one session.
    Arg = 10,    // one word of the command
    Run = 11,    // uint32_t: 1 for a terminal
    Stdin = 12,  // bytes
    StdinEnd = 13,
    Resize = 14,  // WindowSize
    Signal = 15,  // SignalInfo; always for the task
    Close = 16,   // kills the session
    // To the guest, for the whole VM.
    Entropy = 20,    // random bytes
    Time = 21,       // int64_t: Unix time in nanoseconds
    MountRoot = 22,  // must precede the messages below
    Hostname = 23,   // text
    Link = 24,       // uint32_t: the MTU
    Address = 25,    // Prefix
    Route = 26,      // RouteInfo
    Env = 27,        // "NAME=value"
    User = 28,       // "USER[:GROUP]"
    WorkDir = 29,    // path
    Bind = 30,       // uint32_t: 1 for read-only; source, '\0', target
    // The guest also sends the next four, for /alloc/data, before the task's Exit.
    FileBegin = 31,  // FileInfo, path
    FileData = 32,   // a file's bytes, or a symlink's target
    FileEnd = 33,
    Remove = 34,   // path
    Account = 35,  // the path of an account file, '\0', lines to append unless it has their IDs
};

struct ExitInfo {
    int32_t exit_code = 0, signal = 0;
    uint32_t oom_killed = 0;
};
struct WindowSize {
    uint16_t rows = 0, columns = 0;
};
struct SignalInfo {
    int32_t number = 0;
    uint32_t all_processes = 0;
};
struct Prefix {
    uint8_t is_ipv6 = 0, length = 0;
    uint8_t address[16] = {};
};
struct RouteInfo {
    Prefix destination;
    uint8_t has_gateway = 0;
    uint8_t gateway[16] = {};
};
struct FileInfo {
    int64_t modified_ns = 0;
    uint32_t mode = 0, uid = 0, gid = 0, unused = 0;
};

// Exit codes of a task that did not run, as in Docker.
inline constexpr int32_t kExitVmFailed = 125, kExitCannotRun = 126, kExitNotFound = 127;

template <class T>
std::string pack(const T& value, std::string_view text = {}) {
    return std::string(reinterpret_cast<const char*>(&value), sizeof value).append(text);
}

// Removes a T from the front of `payload`.
template <class T>
std::optional<T> take(std::string_view& payload) {
    if (payload.size() < sizeof(T)) return std::nullopt;
    T value;
    std::memcpy(&value, payload.data(), sizeof value);
    payload.remove_prefix(sizeof value);
    return value;
}

struct FrameHeader {
    Message type{};
    uint32_t session = 0, bytes = 0;
};

inline void append_frame(std::string& out, Message type, uint32_t session, std::string_view payload = {}) {
    out += pack(FrameHeader{type, session, static_cast<uint32_t>(payload.size())}, payload);
}

struct Frame {
    Message type{};
    uint32_t session = 0;
    std::string_view payload;  // valid until the next feed()
};

// Splits a stream into frames. If next() is called until it is empty, at most one frame is buffered.
class FrameReader {
 public:
    void feed(std::string_view bytes) {
        buffer_.erase(0, consumed_);
        consumed_ = 0;
        if (!oversized_) buffer_.append(bytes);
    }

    std::optional<Frame> next() {
        std::string_view rest = std::string_view(buffer_).substr(consumed_);
        const auto header = take<FrameHeader>(rest);
        oversized_ = header && header->bytes > kPayloadBytesMax;
        if (!header || oversized_ || rest.size() < header->bytes) return std::nullopt;
        consumed_ += sizeof(FrameHeader) + header->bytes;
        return Frame{header->type, header->session, rest.substr(0, header->bytes)};
    }

    // Returns true if a frame exceeded kPayloadBytesMax. The stream is then unusable.
    bool oversized() const { return oversized_; }

 private:
    std::string buffer_;
    size_t consumed_ = 0;
    bool oversized_ = false;
};

}  // namespace drover::microvm
