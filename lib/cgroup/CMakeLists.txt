# SPDX-License-Identifier: Apache-2.0
drover_room(NAME cgroup DEPS base
  SRCS
    cgroup.cpp
    confine.cpp
    controllers.cpp
    delegation.cpp
    layout.cpp
    protection.cpp
    stats.cpp
    tree.cpp
)
drover_test(NAME cgroup SRCS cgroup_test.cpp protection_test.cpp DEPS cgroup base)
# Apart, since it needs libcgroup: for the agent alone.
drover_room(NAME cgroup_services ROOM cgroup SRCS services.cpp SUBS cgroup DEPS base LIBS ${DROVER_LIBCGROUP})
drover_test(NAME cgroup_services SRCS services_test.cpp DEPS cgroup_services)
