// SPDX-License-Identifier: Apache-2.0
// Maintains a table's secondary indexes. Nothing here depends on the type of the rows, so it is compiled
// once.
#pragma once
#include <span>
#include <string>
#include <variant>

#include "server-lite/runtime/parallel.h"
#include "server-lite/state/table.h"

namespace drover::server {

using RowKeys = Table<std::monostate>;  // a set
using SecondaryIndex = Table<RowKeys>;  // the keys of the rows that have each value

// Moves a row from its values `before` to its values `after`. Each has one value per index, or none if the
// row does not exist.
void update_indexes(std::span<SecondaryIndex> indexes, std::string_view key,
                    std::span<const std::string> before, std::span<const std::string> after);

// The rows of a bulk load, identified by their position, and the table that receives them.
class BulkRows {
 public:
    // Returns the row's key, and writes its value for each index. Called concurrently.
    virtual std::string describe(size_t row, std::string* values) const = 0;
    virtual void append(size_t row, std::string_view key) = 0;
    // Replaces the table with the appended rows, and returns it.
    virtual const TableTree& commit() = 0;

 protected:
    ~BulkRows() = default;
};

// Loads an empty table and its indexes. Returns false, without changes, unless the rows are sorted by key.
bool bulk_load(BulkRows& rows, size_t count, std::span<SecondaryIndex> indexes, const Parallel& parallel);

}  // namespace drover::server
