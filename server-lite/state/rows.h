// SPDX-License-Identifier: Apache-2.0
// One table of the state, with the secondary indexes that T declares (tables.h). A copy is O(1) and never
// sees later changes.
#pragma once
#include "server-lite/state/indexes.h"
#include "server-lite/state/tables.h"

namespace drover::server {

template <class T>
using RowPtr = std::shared_ptr<const typename T::Row>;

template <class T>
class Rows : public Table<RowPtr<T>> {
    using Base = Table<RowPtr<T>>;

 public:
    using Keys = RowKeys;

    // Returns a secondary index: the row keys for each value.
    const SecondaryIndex& index(typename T::Group group) const { return groups_[group]; }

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
        Loader loader(*this, rows);
        if (!this->empty() || !bulk_load(loader, rows.size(), groups_, parallel))
            for (auto& row : rows) put(std::move(row));
    }

    // put() and remove() return the previous row.
    RowPtr<T> put(RowPtr<T> row) {
        const auto key = T::key(*row);
        [[maybe_unused]] const auto now = T::groups(*row);
        auto before = std::exchange(Base::edit(key), std::move(row));
        if constexpr (kGroups > 0) {
            if (before)
                update_indexes(groups_, key, T::groups(*before), now);
            else
                update_indexes(groups_, key, {}, now);
        }
        return before;
    }
    RowPtr<T> remove(std::string_view key) {
        auto before = get(key);
        if (!before) return nullptr;
        update_indexes(groups_, key, T::groups(*before), {});
        Base::erase(key);
        return before;
    }

 private:
    using Base::edit;
    using Base::erase;
    using Base::set;
    static constexpr size_t kGroups =
        std::tuple_size_v<decltype(T::groups(std::declval<const typename T::Row&>()))>;

    class Loader final : public BulkRows {
     public:
        Loader(Base& table, const std::vector<RowPtr<T>>& rows) : table_(table), rows_(rows) {}
        std::string describe(size_t row, std::string* values) const override {
            for (auto& value : T::groups(*rows_[row])) *values++ = std::move(value);
            return T::key(*rows_[row]);
        }
        void append(size_t row, std::string_view key) override { builder_.add(key, rows_[row]); }
        const TableTree& commit() override { return (table_ = std::move(builder_).take()).tree(); }

     private:
        Base& table_;
        const std::vector<RowPtr<T>>& rows_;
        typename Base::Builder builder_;
    };

    std::array<SecondaryIndex, kGroups> groups_;
};

}  // namespace drover::server
