# SPDX-License-Identifier: Apache-2.0
drover_server_module(LIBS PkgConfig::ARCHIVE ZLIB::ZLIB SRCS key_bundle.cpp save_restore.cpp transfers.cpp schedule.cpp archive.cpp data_key.cpp offline.cpp)
