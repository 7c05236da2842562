// SPDX-License-Identifier: Apache-2.0
// RequestBody: where Beast puts the body of a request: into memory, or into a file that was made for it.
// For api/server/session.cpp.
#pragma once
#include <cstdint>
#include <memory>
#include <string>

#include <boost/asio/buffer.hpp>
#include <boost/beast/core/buffers_range.hpp>
#include <boost/beast/http/message.hpp>

#include "base/fd.h"
#include "base/files.h"

namespace drover::api {

// One without a name, so that nothing is left of it. `dir` empty: that of temporary files.
Result<UniqueFd> make_body_file(const std::string& dir);

struct RequestBody {
    struct value_type {  // the name that Beast asks for
        std::string text;
        std::shared_ptr<UniqueFd> file;
        std::string error;  // why the file does not take more
    };

    class reader {
     public:
        template <bool IsRequest, class Fields>
        reader(boost::beast::http::header<IsRequest, Fields>& /*head*/, value_type& body) : body_(body) {}
        void init(const boost::optional<uint64_t>& length, boost::system::error_code& error) {
            error = {};
            if (length && !body_.file) body_.text.reserve(*length);
        }
        template <class Buffers>
        size_t put(const Buffers& buffers, boost::system::error_code& error) {
            error = {};
            size_t taken = 0;
            for (const auto buffer : boost::beast::buffers_range_ref(buffers)) {
                const std::string_view bytes(static_cast<const char*>(buffer.data()), buffer.size());
                if (!body_.file) {
                    body_.text.append(bytes);
                } else if (auto written = write_all(body_.file->get(), bytes); !written) {
                    body_.error = "the body cannot be stored: " + written.error().message();
                    error = boost::asio::error::no_buffer_space;
                    return taken;
                }
                taken += bytes.size();
            }
            return taken;
        }
        void finish(boost::system::error_code& error) { error = {}; }

     private:
        value_type& body_;
    };
};

}  // namespace drover::api
