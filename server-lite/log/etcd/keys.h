// SPDX-License-Identifier: Apache-2.0
// One cluster's key layout in etcd, and helpers to build transactions. The names sort so that one watch from
// `leader` up to `snapshot` covers everything except snapshots.
#pragma once
#include <fmt/format.h>

#include "proto/etcd/rpc.pb.h"

namespace drover::server::etcd {

namespace rpc = ::etcdserverpb;

// The most data stored in one etcd value. It stays below etcd's default request limit of 1.5 MiB.
constexpr size_t kValueBytesMax = 1u << 20;

struct Keys {
    std::string prefix;  // ends with '/'

    std::string leader() const { return prefix + "leader"; }
    std::string record(uint64_t number) const { return fmt::format("{}log/{:016x}", prefix, number); }
    std::string records_end() const { return prefix + "log0"; }
    std::string servers() const { return prefix + "server/"; }
    std::string servers_end() const { return prefix + "server0"; }
    std::string server(const std::string& id) const { return servers() + id; }
    std::string snapshot() const { return prefix + "snapshot"; }
    std::string pieces() const { return prefix + "snapshot/"; }
    std::string pieces_end() const { return prefix + "snapshot0"; }
    std::string folder(const std::string& name) const { return pieces() + name + "/"; }
    std::string folder_end(const std::string& name) const { return pieces() + name + "0"; }
    std::string piece(const std::string& name, uint64_t number) const {
        return fmt::format("{}{:08x}", folder(name), number);
    }
};

// Requires that the key was last modified at `revision`. Revision 0 requires that it does not exist.
inline rpc::Compare unchanged(std::string key, int64_t revision) {
    rpc::Compare out;
    out.set_target(rpc::Compare::MOD);
    out.set_key(std::move(key));
    out.set_mod_revision(revision);
    return out;
}

inline void put(rpc::TxnRequest& txn, std::string key, std::string value, int64_t lease = 0) {
    auto& put = *txn.add_success()->mutable_request_put();
    put.set_key(std::move(key));
    put.set_value(std::move(value));
    put.set_lease(lease);
}

inline void remove(rpc::TxnRequest& txn, std::string from, std::string end) {
    auto& range = *txn.add_success()->mutable_request_delete_range();
    range.set_key(std::move(from));
    range.set_range_end(std::move(end));
}

inline void get(rpc::RequestOp& operation, std::string key, std::string end = "") {
    auto& range = *operation.mutable_request_range();
    range.set_key(std::move(key));
    range.set_range_end(std::move(end));
}

}  // namespace drover::server::etcd
