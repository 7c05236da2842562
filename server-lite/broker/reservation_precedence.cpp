// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/reservation_precedence.h"

namespace drover::server {
namespace {

bool respects_kind(const Contender& job, const ReservationHolder& holder) {
    return !job.is_serving && (job.respects_batch || holder.is_service);
}

// A team's guarantee is for its services first, but does not overrule its priorities.
template <class First, class Second>
bool precedes_as_covered_service(const First& first, const Second& second) {
    return first.is_service && !second.is_service && first.precedence.covered &&
           first.priority >= second.priority;
}

bool binds_own_team(const ReservationHolder& holder, const Contender& job) {
    if (precedes_as_covered_service(holder, job)) return true;
    if (precedes_as_covered_service(job, holder)) return false;
    return holder.is_ahead && respects_kind(job, holder);
}

bool binds_other_team(const ReservationHolder& holder, const Contender& job) {
    // Whatever its rank, a covered job would evict the borrowers that it finds there. It overrides their
    // reservations by itself.
    const bool would_evict = respects_kind(job, holder) || (holder.reclaims && !job.is_serving);
    if (holder.precedence.covered && would_evict) return true;
    // A job that defers a claim takes the place of the covered job.
    if (holder.precedence.defers_claim) return holder.is_ahead || !job.precedence.defers_claim;
    return !job.precedence.defers_claim && holder.is_ahead && respects_kind(job, holder);
}

}  // namespace

bool reservation_binds(const ReservationHolder& holder, const Contender& job) {
    return holder.shares_quota ? binds_own_team(holder, job) : binds_other_team(holder, job);
}

}  // namespace drover::server
