// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/token_issuer.h"

#include "proto/client/secrets.pb.h"

namespace drover::agent {

void TokenIssuer::renew_secret(const Strand& strand, const client::Token& token, const client::HeldAnswer&,
                               LeaseDone done) const {
    run_on(strand, [done = std::move(done), issuer = token.issuer()] {
        done(make_error(Code::InvalidArgument, "{} has no leased secrets", issuer));
    });
}

}  // namespace drover::agent
