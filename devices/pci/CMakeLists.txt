# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-device-pci ROOM devices SRCS main.cpp pci_device.cpp rules.cpp DEPS base plugin-sdk)
drover_test(NAME device_pci SRCS pci_device_test.cpp pci_device.cpp rules.cpp DEPS base plugin-sdk)
