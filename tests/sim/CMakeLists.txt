# SPDX-License-Identifier: Apache-2.0
add_subdirectory(raft)
add_subdirectory(cluster)
add_subdirectory(generated)
