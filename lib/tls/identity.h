// SPDX-License-Identifier: Apache-2.0
// An agent's certificate, private key and trusted CAs, for cluster RPC and HTTP. The files can be reloaded at
// run time. If the new files are invalid, the old certificates stay in use.
#pragma once
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover::tls {

struct Files {
    std::string ca, certificate, key;
};

// Thread-safe.
class Identity {
 public:
    // Loads the files. Fails if one is invalid or the certificate does not verify against the CA; the error
    // names the file. A certificate from the cluster CA need not verify, since the agent renews it.
    static Result<std::shared_ptr<Identity>> read(const Files& files);
    Status reload(const Files& files);  // changes nothing on error

    struct Pems {
        std::string ca, certificate, key;
    };
    // Like read() and reload(), for certificates that are in memory.
    static Result<std::shared_ptr<Identity>> create(Pems pems);
    Status replace(Pems pems);
    // Returns the current certificates and key. Each reload creates a new object, so comparing pointers
    // detects a reload.
    std::shared_ptr<const Pems> pems() const;

    // Verifies a peer's PEM chain, leaf first, and returns the leaf's names. The TLS handshake has already
    // proved that the peer holds the key.
    Result<std::vector<std::string>> check(std::string_view chain) const;
    // Returns the Unix time by which certificates expire. For a client of the cluster CA it is at most the
    // issue time of its own certificate plus the time since that was loaded, so a clock that is ahead does
    // not cut it off.
    int64_t expiry_clock() const;

 private:
    struct Loaded;
    explicit Identity(std::shared_ptr<const Loaded> read) : loaded_(std::move(read)) {}
    std::shared_ptr<const Loaded> current() const;

    mutable std::mutex mutex_;
    std::shared_ptr<const Loaded> loaded_;
};

}  // namespace drover::tls
