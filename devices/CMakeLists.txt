# SPDX-License-Identifier: Apache-2.0
# One plugin binary a folder.
add_subdirectory(mock)
add_subdirectory(nvidia)
add_subdirectory(amd)
add_subdirectory(pci)
