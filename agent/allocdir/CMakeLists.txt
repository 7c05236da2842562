# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_allocdir ROOM agent PCH FULL DEPS base
  SRCS
    alloc_dir.cpp
    disk_image.cpp
    mounts.cpp
    ownership.cpp
    secret_socket.cpp
    task_files.cpp
    tree_walk.cpp
    user_pool.cpp
)
drover_test(NAME agent_allocdir PCH FULL DEPS agent_allocdir
  SRCS
    alloc_dir_test.cpp
    mounts_test.cpp
    ownership_test.cpp
    task_files_test.cpp
    user_pool_test.cpp
)
