// SPDX-License-Identifier: Apache-2.0
#include "http/gzip_decoder.h"

#include <zlib.h>

#include <array>

#include "base/strings.h"

namespace drover::http {

bool is_gzip_encoded(const Headers& headers) {
    const std::string encoding = to_lower(find_header(headers, "content-encoding"));
    return encoding == "gzip" || encoding == "x-gzip";
}

Result<std::string> gunzip(std::string_view body, uint64_t bytes_max) {
    std::string out;
    GzipDecoder decoder;
    DROVER_CHECK(decoder.write(body, [&](std::string_view bytes) -> Status {
        out += bytes;
        if (out.size() <= bytes_max) return {};
        return make_error(Code::ResourceExhausted, "the response has more than {} bytes", bytes_max);
    }));
    DROVER_CHECK(decoder.finish());
    return out;
}

GzipDecoder::GzipDecoder() : stream_(std::make_unique<z_stream>()) {
    constexpr int kGzipWindow = 16 + MAX_WBITS;
    inflateInit2(stream_.get(), kGzipWindow);  // if this fails, so does inflate()
}

GzipDecoder::~GzipDecoder() {
    inflateEnd(stream_.get());
}

Status GzipDecoder::write(std::string_view input, const std::function<Status(std::string_view)>& sink) {
    stream_->next_in = reinterpret_cast<Bytef*>(const_cast<char*>(input.data()));
    stream_->avail_in = static_cast<uInt>(input.size());
    std::array<char, 32u << 10> block;
    do {
        stream_->next_out = reinterpret_cast<Bytef*>(block.data());
        stream_->avail_out = static_cast<uInt>(block.size());
        const int result = inflate(stream_.get(), Z_NO_FLUSH);
        if (result != Z_OK && result != Z_STREAM_END && result != Z_BUF_ERROR)
            return make_error(Code::DataLoss,
                              "Content-Encoding is gzip, but the body is not valid gzip data");
        DROVER_CHECK(sink({block.data(), block.size() - stream_->avail_out}));
        if (result == Z_STREAM_END) inflateReset(stream_.get());  // another gzip member may follow
    } while (stream_->avail_in > 0 || stream_->avail_out == 0);
    return {};
}

Status GzipDecoder::finish() const {
    if (stream_->total_in == 0) return {};  // inflateReset() clears the count
    return make_error(Code::DataLoss, "the gzip body is truncated");
}

}  // namespace drover::http
