# SPDX-License-Identifier: Apache-2.0
drover_server_module(LIBS PkgConfig::ARCHIVE ZLIB::ZLIB
  SRCS
    archive.cpp
    data_key.cpp
    key_bundle.cpp
    offline.cpp
    preview.cpp
    run_numbers.cpp
    save_restore.cpp
    schedule.cpp
    transfers.cpp
)
