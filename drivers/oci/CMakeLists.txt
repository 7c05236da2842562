# SPDX-License-Identifier: Apache-2.0
drover_room(NAME drivers_oci ROOM drivers DEPS base cdi cgroup net plugin-sdk
  SUBS drivers_cdi drivers_container drivers_images
  SRCS
    container_request.cpp
    image_mounts.cpp
    image_process.cpp
    image_volumes.cpp
    isolation.cpp
    network.cpp
    oci_config.cpp
    oci_driver.cpp
    oci_images.cpp
    oci_start.cpp
    oci_trial.cpp
    restricted.cpp
)
drover_plugin(NAME drover-driver-oci ROOM drivers SRCS main.cpp DEPS base plugin-sdk LIBS drover_drivers_oci)
