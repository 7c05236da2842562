// SPDX-License-Identifier: Apache-2.0
// Decides whether a certificate from the cluster CA may replace the one in use.
#pragma once
#include <cstdint>

#include "tls/identity.h"

namespace drover::tls {

// Returns how long the certificate can be relied on, or 0 if it does not verify now. Never exceeds its
// lifetime, since this machine's clock may be behind.
int64_t usable_ns(const Identity& identity);

// Fails if `next` does not verify, or if it arrived half expired and ends before `current`.
Status check_replacement(const Identity& current, const Identity& next);

// Returns true if `next`, which was issued without a leader, should replace `current`. Its issuer may have
// missed a rotation, so an older CA is accepted only in place of an unusable certificate.
bool is_better_fallback(const Identity& current, const Identity& next);

}  // namespace drover::tls
