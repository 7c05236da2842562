# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-driver-mock ROOM drivers DEPS base plugin-sdk LIBS drover_drivers_common TEST_ONLY
  SRCS
    main.cpp
    mock_driver.cpp
    mock_exec.cpp
    mock_script.cpp
    mock_task.cpp
)
