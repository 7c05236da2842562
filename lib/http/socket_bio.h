// SPDX-License-Identifier: Apache-2.0
// An OpenSSL BIO for non-blocking sockets. Unlike OpenSSL's own, it does not raise SIGPIPE.
#pragma once

struct bio_st;

namespace drover::http {

bio_st* make_socket_bio(int fd);  // does not take ownership of `fd`

}  // namespace drover::http
