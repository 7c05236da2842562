// SPDX-License-Identifier: Apache-2.0
// A minimal SQLite wrapper that returns Result instead of result codes.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

struct sqlite3;
struct sqlite3_stmt;

namespace drover {

class SqliteStatement {
 public:
    SqliteStatement() = default;
    SqliteStatement(SqliteStatement&& other) noexcept;
    SqliteStatement& operator=(SqliteStatement&& other) noexcept;
    ~SqliteStatement();

    // Parameters count from 1. The bytes must live until the next reset().
    void bind(int index, std::string_view bytes);  // as BLOB
    void bind_text(int index, std::string_view text);
    void bind_integer(int index, uint64_t value);

    Result<bool> row();                   // steps: true when there is a row
    std::string column(int index) const;  // 0-based
    uint64_t integer(int index) const;
    Status run();  // executes a statement that returns no rows, and resets it
    void reset();

 private:
    friend class Sqlite;
    sqlite3_stmt* statement_ = nullptr;
};

class Sqlite {
 public:
    static Result<Sqlite> open(const std::string& path);
    static Result<Sqlite> open_read_only(const std::string& path);
    void hold_reserve(const std::string& path);  // sqlite/disk_reserve.h; once it has its tables
    void skip_checkpoint_on_close();
    Sqlite(Sqlite&& other) noexcept;
    Sqlite& operator=(Sqlite&& other) noexcept;
    ~Sqlite();

    Status exec(const char* sql);
    Result<SqliteStatement> prepare(const char* sql);
    Result<std::string> text(const char* sql);  // first column of the first row

 private:
    Sqlite() = default;
    static Result<Sqlite> open(const std::string& path, int flags);
    sqlite3* db_ = nullptr;
    std::string reserve_;  // of which path
};

}  // namespace drover
