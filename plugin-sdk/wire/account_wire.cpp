// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/wire/driver_wire.h"
#include "proto/plugin/driver.pb.h"

namespace drover::sdk::wire {

void to_proto(const UserAccount& in, driverpb::UserAccount* out) {
    out->set_uid(in.uid);
    out->set_gid(in.gid);
    out->set_name(in.name);
    out->set_home(in.home);
    out->set_mapped(in.mapped);
    for (const auto& group : in.groups) {
        auto* added = out->add_groups();
        added->set_gid(group.gid);
        added->set_name(group.name);
    }
}

UserAccount from_proto(const driverpb::UserAccount& in) {
    UserAccount out{in.uid(), in.gid(), in.name(), in.home(), {}, in.mapped()};
    for (const auto& group : in.groups()) out.groups.push_back({group.gid(), group.name()});
    return out;
}

}  // namespace drover::sdk::wire
