# SPDX-License-Identifier: Apache-2.0
# Image names and credentials, which the docker driver uses without the store.
drover_room(NAME drivers_registry ROOM drivers DEPS base plugin-sdk SUBS drivers_common
  SRCS
    image_ref.cpp
    registry_auth.cpp
)
add_library(drover_drivers_images ALIAS drover_drivers_registry)
drover_fuzz(NAME image_ref DEPS base
  SRCS
    image_ref.cpp
    image_ref_fuzz.cpp
)
