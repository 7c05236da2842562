// SPDX-License-Identifier: Apache-2.0
// Decides whether one waiting job's reservation binds another job. It binds the jobs behind it in the queue,
// except where a guarantee decides. Each exception applies in both directions, or two jobs would wait for
// each other. Pure.
#pragma once
#include <cstdint>

namespace drover::server {

// Why a job's reservation can bind jobs that are ahead of it.
struct Precedence {
    bool covered = false;       // by its quota's guarantee
    bool defers_claim = false;  // it holds a guarantee that another waiting job of its quota could claim
    bool operator==(const Precedence&) const = default;
};

// The job that is being scheduled.
struct Contender {
    bool is_service = false;
    int64_t priority = 0;
    Precedence precedence;
    bool respects_batch = true;  // false for a service, unless its namespace queues services
    bool is_serving = false;     // such a service that runs: waiting work must not hold up its replacements
};

// The job that has the reservation.
struct ReservationHolder {
    bool is_service = false;
    int64_t priority = 0;
    Precedence precedence;
    bool is_ahead = false;  // of the contender
    bool shares_quota = false;
    bool reclaims = false;  // its reservation counts on evicting borrowers
};

bool reservation_binds(const ReservationHolder& holder, const Contender& job);

}  // namespace drover::server
