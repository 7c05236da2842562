// SPDX-License-Identifier: Apache-2.0
// One table of the state, with the secondary indexes that T declares (tables.h). A copy is O(1) and never
// sees later changes.
#pragma once
#include <boost/unordered/unordered_flat_map.hpp>
#include <variant>

#include "server-lite/runtime/parallel.h"
#include "server-lite/state/table.h"
#include "server-lite/state/tables.h"

namespace drover::server {

template <class T>
using RowPtr = std::shared_ptr<const typename T::Row>;

template <class T>
class Rows : public Table<RowPtr<T>> {
    using Base = Table<RowPtr<T>>;

 public:
    using Keys = Table<std::monostate>;  // a set; one type for all tables, so that it is compiled once

    // Returns a secondary index: the row keys for each value.
    const Table<Keys>& index(typename T::Group group) const { return groups_[group]; }

    RowPtr<T> get(std::string_view key) const {
        const auto* found = Base::find(key);
        return found ? *found : nullptr;
    }

    // Calls fn(row), in key order, for each row with value `of` in a secondary index. `fn` may return false
    // to stop.
    template <class Fn>
    void each_in(typename T::Group group, std::string_view of, Fn&& fn) const {
        if (const auto* keys = groups_[group].find(of))
            keys->each([&](std::string_view key, std::monostate) { return fn(*Base::find(key)); });
    }
    std::vector<RowPtr<T>> in(typename T::Group group, std::string_view of) const {
        std::vector<RowPtr<T>> out;
        each_in(group, of, [&](const RowPtr<T>& row) { out.push_back(row); });
        return out;
    }
    size_t count_in(typename T::Group group, std::string_view of) const {
        const auto* keys = groups_[group].find(of);
        return keys ? keys->size() : 0;
    }

    // Inserts all rows. Uses a fast bulk load if the table is empty.
    void put_all(std::vector<RowPtr<T>> rows, const Parallel& parallel) {
        if (!this->empty() || !fill(rows, parallel))
            for (auto& row : rows) put(std::move(row));
    }

    // put() and remove() return the previous row.
    RowPtr<T> put(RowPtr<T> row) {
        const auto key = T::key(*row);
        const auto now = T::groups(*row);
        auto before = std::exchange(Base::edit(key), std::move(row));
        const auto was = before ? T::groups(*before) : now;
        for (size_t i = 0; i < kGroups; ++i) {
            if (before && was[i] == now[i]) continue;
            if (before) leave(i, was[i], key);
            groups_[i].edit(now[i]).edit(key);
        }
        return before;
    }
    RowPtr<T> remove(std::string_view key) {
        auto before = get(key);
        if (!before) return nullptr;
        const auto was = T::groups(*before);
        for (size_t i = 0; i < kGroups; ++i) leave(i, was[i], key);
        Base::erase(key);
        return before;
    }

 private:
    using Base::edit;
    using Base::erase;
    using Base::set;
    static constexpr size_t kGroups =
        std::tuple_size_v<decltype(T::groups(std::declval<const typename T::Row&>()))>;

    // Maps each value of a secondary index to the positions of the rows that have it.
    using Members = boost::unordered_flat_map<std::string, std::vector<uint32_t>>;

    // Bulk-loads an empty table. Returns false, without changes, unless the rows are sorted by key. Works in
    // batches, because allocating buffers for all rows would cost more than the work itself.
    bool fill(const std::vector<RowPtr<T>>& rows, const Parallel& parallel) {
        constexpr size_t kAtOnce = 16'384, kParts = 8;
        std::vector<std::string> keys;
        std::vector<std::array<std::string, kGroups>> of(std::min(kAtOnce, rows.size()));
        typename Base::Builder all;
        std::array<Members, kGroups> members;
        for (size_t first = 0; first < rows.size(); first += kAtOnce) {
            const size_t count = std::min(kAtOnce, rows.size() - first);
            keys.resize(count);
            parallel(kParts, [&](size_t part) {
                for (size_t i = count * part / kParts; i < count * (part + 1) / kParts; ++i) {
                    keys[i] = T::key(*rows[first + i]);
                    of[i] = T::groups(*rows[first + i]);
                }
            });
            if (first > 0 && T::key(*rows[first - 1]) >= keys.front()) return false;
            if (std::ranges::adjacent_find(keys, std::greater_equal()) != keys.end()) return false;
            parallel(kGroups + 1, [&](size_t part) {
                for (size_t i = 0; i < count; ++i)
                    if (part < kGroups)
                        members[part][of[i][part]].push_back(static_cast<uint32_t>(first + i));
                    else
                        all.add(keys[i], rows[first + i]);
            });
        }
        static_cast<Base&>(*this) = std::move(all).take();
        std::vector<std::string_view> placed;
        placed.reserve(rows.size());
        this->each([&](std::string_view key, const RowPtr<T>&) { placed.push_back(key); });
        parallel(kGroups, [&](size_t group) {
            for (const auto& [name, places] : members[group])
                groups_[group].set(name, keys_at(places, placed));
        });
        return true;
    }
    // Builds the set of row keys for one secondary index value. Sets are built one at a time, because filling
    // thousands at once would miss the CPU cache on every key.
    static Keys keys_at(const std::vector<uint32_t>& places, const std::vector<std::string_view>& keys) {
        constexpr size_t kAhead = 8;
        typename Keys::Builder builder;
        for (size_t i = 0; i < places.size(); ++i) {
            if (i + 2 * kAhead < places.size()) __builtin_prefetch(&keys[places[i + 2 * kAhead]]);
            if (i + kAhead < places.size()) __builtin_prefetch(keys[places[i + kAhead]].data());
            builder.add(keys[places[i]], {});
        }
        return std::move(builder).take();
    }
    void leave(size_t group, const std::string& of, std::string_view key) {
        auto& keys = groups_[group].edit(of);
        keys.erase(key);
        if (keys.empty()) groups_[group].erase(of);
    }

    std::array<Table<Keys>, kGroups> groups_;  // per secondary index: the row keys for each value
};

}  // namespace drover::server
