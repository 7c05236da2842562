# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-driver-exec ROOM drivers SRCS main.cpp DEPS base cgroup plugin-sdk
  LIBS drover_adopt_executor drover_drivers_bundle)
