// SPDX-License-Identifier: Apache-2.0
// Fuzz target: policies, which come over the network from whoever has a management token.
#include "acl/permissions.h"
#include "acl/policy_parser.h"
#include "proto/model/access.pb.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    const auto rules = acl::parse_policy({reinterpret_cast<const char*>(data), size}, "policy");
    if (!rules) return 0;
    acl::Permissions rights;
    rights.add(*rules);
    static_cast<void>(rights.may(*acl::RequiredCapability::parse("read-job"), "default"));
    static_cast<void>(rights.may_use_variable(1, "default", "a/b"));
    return 0;
}
