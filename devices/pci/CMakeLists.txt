# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-device-pci ROOM devices DEPS base cdi plugin-sdk
  SRCS
    main.cpp
    pci_device.cpp
    rules.cpp
)
drover_test(NAME device_pci DEPS base cdi plugin-sdk
  SRCS
    pci_device.cpp
    pci_device_test.cpp
    rules.cpp
)
