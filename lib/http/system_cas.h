// SPDX-License-Identifier: Apache-2.0
// Finds the CA certificates that the system trusts.
#pragma once
#include <vector>

#include "tls/certificate.h"

namespace drover::http {

// Reads the distribution's bundle or SSL_CERT_FILE, and every file in the distribution's directories or in
// SSL_CERT_DIR, a list separated by colons. Skips whatever is not a readable PEM certificate.
std::vector<tls::X509Ptr> system_cas();

}  // namespace drover::http
