// SPDX-License-Identifier: Apache-2.0
// Parses HTTP/1.1 responses incrementally with Beast. It does no I/O, and its memory is bounded by limits.h.
#pragma once
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"

namespace drover::http {

using Headers = std::vector<std::pair<std::string, std::string>>;  // names keep their original case

// Returns the first header with this name, ignoring case, or "" if there is none.
std::string_view find_header(const Headers& headers, std::string_view name);

class ResponseReader {
 public:
    ResponseReader();
    ~ResponseReader();
    ResponseReader(ResponseReader&&) noexcept;
    ResponseReader& operator=(ResponseReader&&) noexcept;

    // Starts a new response. Needs the request's method, because a response to HEAD never has a body.
    void begin(std::string_view method);

    // Returns a buffer for the caller to fill with received data. The caller then reports the number of bytes
    // to add().
    std::span<char> buffer();
    void add(size_t bytes);
    bool has_begun() const;  // at least one byte has been received

    // Returns true once status and headers are complete. Skips interim responses such as 100 Continue.
    Result<bool> read_head();
    int status() const { return status_; }
    const Headers& headers() const { return headers_; }

    // Returns the next part of the body. Returns "" if more input is needed or the body has ended; is_done()
    // tells which.
    Result<std::string> read_body();
    bool is_done() const;
    // Signals EOF. Fails if the response is incomplete.
    Status end();
    // True if the connection can be reused.
    bool keeps_alive() const;
    // Returns the bytes received after the response, which belong to the upgraded protocol.
    std::string take_rest();

 private:
    struct Impl;
    std::unique_ptr<Impl> impl_;
    int status_ = 0;
    Headers headers_;
};

}  // namespace drover::http
