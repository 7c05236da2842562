// SPDX-License-Identifier: Apache-2.0
// The sorted keys of one B+ tree node. Their bytes are in a single buffer, which copies share until one of
// them inserts or erases a key.
#pragma once
#include <algorithm>
#include <array>
#include <atomic>
#include <boost/endian/conversion.hpp>
#include <cstdint>
#include <memory>
#include <string_view>

namespace drover::server {

class TableKeys {
 public:
    static constexpr size_t kMax = 16;

    size_t size() const { return size_; }
    std::string_view operator[](size_t at) const {
        return {text_.get() + starts_[at], starts_[at + 1] - starts_[at]};
    }

    // Returns the number of keys less than `key`.
    size_t below(std::string_view key) const {
        return count(key, 0, [](int order) { return order < 0; });
    }
    // Returns the position of the last key not greater than `key`. The first key counts as minus infinity.
    size_t last_up_to(std::string_view key) const {
        return count(key, 1, [](int order) { return order <= 0; }) - 1;
    }
    // Estimates the position of `key` by comparing only the first eight bytes of each key. There must be at
    // least one key.
    size_t near(std::string_view key) const {
        return static_cast<size_t>(
            std::lower_bound(heads_.begin(), heads_.begin() + size_ - 1, head_of(key)) - heads_.begin());
    }
    bool has_at(size_t at, std::string_view key) const { return at < size_ && (*this)[at] == key; }

    // Ensures that the key buffer is not shared with another copy, and has a capacity of at least `bytes`.
    void reserve(size_t bytes) {
        if (text_.use_count() == 1 && bytes <= capacity_) {
            // Other threads may have read this buffer while it was shared. The fence orders their reads
            // before this thread's writes.
            std::atomic_thread_fence(std::memory_order_acquire);
            return;
        }
        auto own = std::make_shared_for_overwrite<char[]>(bytes);
        std::copy_n(text_.get(), starts_[size_], own.get());
        text_ = std::move(own);
        capacity_ = static_cast<uint32_t>(bytes);
    }
    void insert(size_t at, std::string_view key) {
        const size_t bytes = starts_[size_] + key.size();
        // If an unshared buffer is too small, more inserts are likely to follow, so reserve 50% extra.
        reserve(text_.use_count() == 1 && bytes > capacity_ ? bytes + bytes / 2 : bytes);
        char* const place = text_.get() + starts_[at];
        std::copy_backward(place, text_.get() + starts_[size_], text_.get() + bytes);
        std::ranges::copy(key, place);
        for (size_t i = size_++; i > at; --i) heads_[i] = heads_[i - 1];
        for (size_t i = size_; i > at; --i) starts_[i] = starts_[i - 1] + static_cast<uint32_t>(key.size());
        heads_[at] = head_of(key);
    }
    void erase(size_t at) {
        const uint32_t bytes = starts_[at + 1] - starts_[at];
        reserve(starts_[size_]);
        std::copy(text_.get() + starts_[at + 1], text_.get() + starts_[size_], text_.get() + starts_[at]);
        for (--size_; at < size_; ++at) {
            heads_[at] = heads_[at + 1];
            starts_[at + 1] = starts_[at + 2] - bytes;
        }
    }
    // Moves the keys at position `first` and later into `upper`, which must be empty.
    void move_to(TableKeys& upper, size_t first) {
        upper.reserve(starts_[size_] - starts_[first]);
        for (size_t at = first; at < size_; ++at) upper.insert(upper.size(), (*this)[at]);
        size_ = first;
    }

 private:
    // Returns the first eight bytes as an integer. It decides most comparisons without loading the key
    // buffer.
    static uint64_t head_of(std::string_view key) {
        std::array<char, 8> bytes{};
        key.copy(bytes.data(), bytes.size());
        return boost::endian::load_big_u64(reinterpret_cast<const unsigned char*>(bytes.data()));
    }

    // Searches from position `first`, and returns the position of the first stored key that `counts` rejects.
    // `counts` receives the result of comparing that stored key with `key`.
    template <class Counts>
    size_t count(std::string_view key, size_t first, const Counts& counts) const {
        const uint64_t head = head_of(key);
        while (first < size_ && heads_[first] < head) ++first;
        size_t last = first;
        while (last < size_ && heads_[last] == head) ++last;
        while (first < last) {
            const size_t middle = (first + last) / 2;
            if (counts((*this)[middle].compare(key)))
                first = middle + 1;
            else
                last = middle;
        }
        return first;
    }

    size_t size_ = 0;
    std::array<uint64_t, kMax> heads_{};
    std::array<uint32_t, kMax + 1> starts_{};  // key offsets in text_, followed by the end offset
    uint32_t capacity_ = 0;
    std::shared_ptr<char[]> text_;
};

}  // namespace drover::server
