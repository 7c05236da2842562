// SPDX-License-Identifier: Apache-2.0
// A certificate authority for tests.
#pragma once
#include <string>
#include <vector>

#include "tls/authority.h"

namespace drover::http::testing {

using Certificate = tls::Certificate;

class Authority {
 public:
    explicit Authority(const std::string& name = "Test CA")
        : made_(*tls::Authority::create({.subject = {{"CN", name}}, .days = 1, .domains = {}})) {}
    std::string pem() const { return made_.pems().pem; }
    // Issues a certificate for `hosts` that expires in `days` days.
    Certificate issue(const std::vector<std::string>& hosts, int days = 1) const {
        return *made_.issue("test", hosts, days);
    }

 private:
    const tls::Authority made_;
};

}  // namespace drover::http::testing
