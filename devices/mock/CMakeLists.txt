# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-device-mock ROOM devices DEPS base plugin-sdk TEST_ONLY
  SRCS
    main.cpp
    mock_device.cpp
)
