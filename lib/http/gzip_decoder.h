// SPDX-License-Identifier: Apache-2.0
// Decodes a response body with "Content-Encoding: gzip" in constant memory.
#pragma once
#include <functional>
#include <memory>
#include <string_view>

#include "base/result.h"
#include "http/headers.h"

struct z_stream_s;

namespace drover::http {

bool is_gzip_encoded(const Headers& headers);
// Decodes a whole body. Returns ResourceExhausted above `bytes_max`.
Result<std::string> gunzip(std::string_view body, uint64_t bytes_max);

class GzipDecoder {
 public:
    GzipDecoder();
    ~GzipDecoder();

    // Decodes the next part of the body, and passes the output to `sink` in blocks.
    Status write(std::string_view input, const std::function<Status(std::string_view)>& sink);
    // Returns DataLoss if the body was truncated.
    Status finish() const;

 private:
    const std::unique_ptr<z_stream_s> stream_;
};

}  // namespace drover::http
