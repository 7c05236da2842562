// SPDX-License-Identifier: Apache-2.0
// Rows<T>: one table of the state, with the secondary indexes that its description names (tables.h). A copy
// is O(1) and never sees later changes.
#pragma once
#include <unordered_map>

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
    RowPtr<T> get(std::string_view key) const {
        const auto* found = Base::find(key);
        return found ? *found : nullptr;
    }

    // Calls fn(row) for each row of a group in the order of their keys; fn may answer void, or false to end.
    template <class Fn>
    void each_in(typename T::Group group, std::string_view of, Fn&& fn) const {
        if (const auto* keys = groups_[group].find(of))
            keys->each([&](const std::string& key, Nothing) { return fn(*Base::find(key)); });
    }
    std::vector<RowPtr<T>> in(typename T::Group group, std::string_view of) const {
        std::vector<RowPtr<T>> out;
        each_in(group, of, [&](const RowPtr<T>& row) { out.push_back(row); });
        return out;
    }

    // As put() for each of them; quickly, if there were none.
    void put_all(std::vector<RowPtr<T>> rows, const Parallel& parallel) {
        if (!this->empty() || !fill(rows, parallel))
            for (auto& row : rows) put(std::move(row));
    }

    // Both answer what was there before.
    RowPtr<T> put(RowPtr<T> row) {
        const auto key = std::make_shared<const std::string>(T::key(*row));
        const auto now = T::groups(*row);
        auto before = std::exchange(Base::edit(key), std::move(row));
        const auto was = before ? T::groups(*before) : now;
        for (size_t i = 0; i < kGroups; ++i) {
            if (before && was[i] == now[i]) continue;
            if (before) leave(i, was[i], *key);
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
    struct Nothing {};
    using Keys = Table<Nothing>;

    using Members = std::unordered_map<std::string, std::vector<std::pair<TableKey, Nothing>>>;  // by group

    // Makes the empty table of these rows. False, and nothing is done: they are not in the order of their
    // keys. Takes some thousands at a time, because fresh memory for all would cost more than the work.
    bool fill(std::vector<RowPtr<T>>& rows, const Parallel& parallel) {
        constexpr size_t kAtOnce = 16'384, kParts = 8;
        std::vector<std::pair<TableKey, RowPtr<T>>> all(rows.size());
        std::vector<std::array<std::string, kGroups>> of(std::min(kAtOnce, rows.size()));
        std::array<Members, kGroups> members;
        for (size_t first = 0; first < rows.size(); first += kAtOnce) {
            const size_t count = std::min(kAtOnce, rows.size() - first);
            parallel(kParts, [&](size_t part) {
                for (size_t i = count * part / kParts; i < count * (part + 1) / kParts; ++i) {
                    const auto& row = rows[first + i];
                    all[first + i] = {std::make_shared<const std::string>(T::key(*row)), row};
                    of[i] = T::groups(*row);
                }
            });
            for (size_t i = std::max<size_t>(first, 1); i < first + count; ++i)
                if (*all[i - 1].first >= *all[i].first) return false;
            parallel(kGroups, [&](size_t group) {
                for (size_t i = 0; i < count; ++i)
                    members[group][of[i][group]].emplace_back(all[first + i].first, Nothing());
            });
        }
        parallel(kGroups + 1, [&](size_t part) {
            if (part < kGroups)
                groups_[part] = grouped(members[part]);
            else
                static_cast<Base&>(*this) = Base(std::move(all));
        });
        return true;
    }
    static Table<Keys> grouped(Members& members) {
        std::vector<std::pair<TableKey, Keys>> groups;
        groups.reserve(members.size());
        for (auto& [name, keys] : members)
            groups.emplace_back(std::make_shared<const std::string>(name), Keys(std::exchange(keys, {})));
        std::sort(groups.begin(), groups.end(),
                  [](const auto& a, const auto& b) { return *a.first < *b.first; });
        return Table<Keys>(std::move(groups));
    }
    void leave(size_t group, const std::string& of, std::string_view key) {
        auto& keys = groups_[group].edit(of);
        keys.erase(key);
        if (keys.empty()) groups_[group].erase(of);
    }

    std::array<Table<Keys>, kGroups> groups_;  // the keys of the rows in each
};

}  // namespace drover::server
