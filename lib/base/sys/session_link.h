// SPDX-License-Identifier: Apache-2.0
// The protocol between an init that keeps an interactive command, and the CLI that shows it. Each side
// numbers its frames and keeps them until the other has used them, so a new connection continues exactly
// where the last one broke. A running task keeps its init when the CLI is upgraded, so only add types.
#pragma once
#include <algorithm>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace drover::init {

struct SessionFrame {
    enum class Type : uint8_t {
        // These two have no place in the sequence.
        Hello,    // the init's first frame on a connection; `number` differs for each start of the task
        Receipt,  // `number` frames have been used; also a sign of life
        // To the init.
        Input,   // empty at the end
        Resize,  // "ROWS COLUMNS"
        // To the viewer.
        Output,
        ErrorOutput,
        Ending,  // the command's exit code; the connection ends soon after
    };
    Type type = Type::Receipt;
    uint64_t number = 0;
    std::string data;
};

// One side's state. It does no I/O.
class SessionLink {
 public:
    static constexpr size_t kFrameBytesMax = 64U << 10;  // of the data
    static constexpr size_t kWindowBytes = 1U << 20;     // beyond this, a sender waits for receipts

    static std::string encode(const SessionFrame& frame) {
        std::string out(1, static_cast<char>(frame.type));
        for (const uint64_t value : {frame.number, uint64_t{frame.data.size()}})
            for (size_t byte = 0; byte < sizeof value; ++byte) out += static_cast<char>(value >> (8 * byte));
        return out + frame.data;
    }

    void send(SessionFrame::Type type, std::string data) {
        unconfirmed_bytes_ += kHeadBytes + data.size();
        unconfirmed_.push_back({type, next_number_++, std::move(data)});
    }
    size_t unconfirmed_bytes() const { return unconfirmed_bytes_; }
    // Forgets the oldest frame, which the other side then never gets.
    void drop_oldest() {
        unconfirmed_bytes_ -= kHeadBytes + unconfirmed_.front().data.size();
        unconfirmed_.pop_front();
    }

    // Marks a received frame, and all before it, as used.
    void confirm(const SessionFrame& frame) {
        used_ = frame.number + 1;
        repeat_receipt();
    }
    void repeat_receipt() { owes_receipt_ = true; }

    // Begins a new connection, on which all unconfirmed frames are sent again.
    void reconnect() {
        received_.clear();
        written_ = 0;
        is_broken_ = false;
        repeat_receipt();
    }
    // Returns the bytes to write to the connection next.
    std::string take_bytes() {
        std::string out;
        if (std::exchange(owes_receipt_, false)) out = encode({SessionFrame::Type::Receipt, used_, ""});
        for (auto at = std::ranges::lower_bound(unconfirmed_, written_, {}, &SessionFrame::number);
             at != unconfirmed_.end(); ++at)
            out += encode(*at);
        written_ = next_number_;
        return out;
    }
    // Returns the frames that the connection's bytes complete, without receipts and repetitions.
    std::vector<SessionFrame> receive(std::string_view bytes) {
        std::vector<SessionFrame> frames;
        if (is_broken_) return frames;
        received_ += bytes;
        std::string_view rest = received_;
        while (rest.size() >= kHeadBytes) {
            const uint64_t size = number_in(rest.substr(1 + sizeof size));
            is_broken_ = size > kFrameBytesMax;
            if (is_broken_ || rest.size() < kHeadBytes + size) break;
            accept({static_cast<SessionFrame::Type>(rest[0]), number_in(rest.substr(1)),
                    std::string(rest.substr(kHeadBytes, size))},
                   frames);
            rest.remove_prefix(kHeadBytes + size);
        }
        received_.erase(0, received_.size() - rest.size());
        return frames;
    }
    // Returns true if the connection has carried something other than frames.
    bool is_broken() const { return is_broken_; }

 private:
    static constexpr size_t kHeadBytes = 1 + 2 * sizeof(uint64_t);

    static uint64_t number_in(std::string_view bytes) {
        uint64_t value = 0;
        for (size_t byte = 0; byte < sizeof value; ++byte)
            value |= uint64_t{static_cast<uint8_t>(bytes[byte])} << (8 * byte);
        return value;
    }

    void accept(SessionFrame frame, std::vector<SessionFrame>& frames) {
        if (frame.type == SessionFrame::Type::Receipt) {
            while (!unconfirmed_.empty() && unconfirmed_.front().number < frame.number) drop_oldest();
            return;
        }
        if (frame.type != SessionFrame::Type::Hello) {
            if (frame.number < expected_) return;
            expected_ = frame.number + 1;
        }
        frames.push_back(std::move(frame));
    }

    std::deque<SessionFrame> unconfirmed_;
    size_t unconfirmed_bytes_ = 0;
    uint64_t next_number_ = 0, written_ = 0;  // of this side's frames
    uint64_t expected_ = 0, used_ = 0;        // of the other side's
    std::string received_;
    bool owes_receipt_ = false, is_broken_ = false;
};

}  // namespace drover::init
