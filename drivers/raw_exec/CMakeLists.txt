# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-driver-raw_exec ROOM drivers DEPS base cgroup plugin-sdk
  LIBS drover_adopt_executor drover_drivers_common
  SRCS
    main.cpp
    raw_exec_driver.cpp
)
