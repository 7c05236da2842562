# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-driver-java ROOM drivers DEPS base cgroup plugin-sdk
  LIBS drover_adopt_executor drover_drivers_bundle
  SRCS
    java_command.cpp
    java_driver.cpp
    main.cpp
)
