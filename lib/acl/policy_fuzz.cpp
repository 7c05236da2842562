// SPDX-License-Identifier: Apache-2.0
// Fuzzes the policy parser, whose input arrives over the HTTP API.
#include "acl/permissions.h"
#include "acl/policy_parser.h"
#include "proto/model/access.pb.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    const auto rules = acl::parse_policy({reinterpret_cast<const char*>(data), size}, "policy");
    if (!rules) return 0;
    acl::Permissions permissions;
    permissions.add(*rules);
    static_cast<void>(permissions.may(*acl::RequiredCapability::parse("read-job"), "default"));
    static_cast<void>(permissions.may_use_variable(1, "default", "a/b"));
    return 0;
}
