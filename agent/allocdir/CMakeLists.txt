# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_allocdir ROOM agent PCH FULL SRCS alloc_dir.cpp beneath.cpp mounts.cpp secret_socket.cpp DEPS base)
drover_test(NAME agent_allocdir PCH FULL SRCS alloc_dir_test.cpp beneath_test.cpp mounts_test.cpp DEPS agent_allocdir)
