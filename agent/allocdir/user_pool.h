// SPDX-License-Identifier: Apache-2.0
// UserPool: user ids that belong to nobody (client.users), one for each task whose driver wants a user made for it. An
// id is held as long as its allocation's directory may have files of it, so that no other task ever owns them. After
// a restart of the agent the ids in the stored records are held before any is given out.
// Threads: any.
#pragma once
#include <cstdint>
#include <mutex>
#include <set>
#include <utility>

#include "base/result.h"

namespace drover::agent {

class UserPool {
 public:
    // Gives the id back when it ends; the pool must outlive it.
    class Lease {
     public:
        Lease(UserPool& pool, uint32_t id) : pool_(&pool), id_(id) {}
        Lease(Lease&& other) noexcept : pool_(std::exchange(other.pool_, nullptr)), id_(other.id_) {}
        Lease& operator=(Lease&& other) noexcept {
            std::swap(pool_, other.pool_);
            std::swap(id_, other.id_);
            return *this;
        }
        ~Lease() {
            if (pool_ != nullptr) pool_->give_back(id_);
        }
        uint32_t id() const { return id_; }

     private:
        UserPool* pool_;
        uint32_t id_;
    };

    // Both ends included; none at all when `last` is less than `first`.
    UserPool(uint32_t first, uint32_t last) : first_(first), last_(last) {}

    // One that nobody holds, the first from `random` on. ResourceExhausted.
    Result<Lease> take(uint64_t random);
    // One that a record has, also out of the range (which may have been another then).
    void hold(uint32_t id);

 private:
    void give_back(uint32_t id);

    const uint32_t first_, last_;
    std::mutex mutex_;
    std::set<uint32_t> held_;
};

}  // namespace drover::agent
