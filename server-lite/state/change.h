// SPDX-License-Identifier: Apache-2.0
// The effect of a log entry on one row. StateWriter produces changes for blocking queries, the leader's
// queues and the event stream.
#pragma once
#include "server-lite/state/rows.h"

namespace drover::server {

struct Change {
    uint64_t index = 0;  // log index
    TableId table{};
    std::shared_ptr<const void> before, after;  // the rows; null before an insert and after a delete
    // The type of event to publish in the event stream, or empty for none.
    std::string_view cause;

    // Return the old and the new row, or null if the change belongs to another table.
    template <class T>
    RowPtr<T> was() const {
        return table == T::kId ? std::static_pointer_cast<const typename T::Row>(before) : nullptr;
    }
    template <class T>
    RowPtr<T> now() const {
        return table == T::kId ? std::static_pointer_cast<const typename T::Row>(after) : nullptr;
    }
};
using Changes = std::vector<Change>;

// Calls fn(T(), before, after), where T describes the changed table, with typed pointers to the rows.
template <class Fn>
void visit(const Change& change, Fn&& fn) {
    each_table([&]<class T>(T table) {
        if (change.table != T::kId || (!change.before && !change.after)) return;
        using Row = typename T::Row;
        fn(table, static_cast<const Row*>(change.before.get()), static_cast<const Row*>(change.after.get()));
    });
}

}  // namespace drover::server
