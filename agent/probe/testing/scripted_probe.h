// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string>

namespace drover::agent {

// Returns a stand-in for drover-probe, which answers each request with the output of a shell command. The
// command has the request's arguments as $1, $2 and so on. If it fails, the script exits.
inline std::string scripted_probe(const std::string& command) {
    return R"(#!/bin/bash
while read -rd '' count; do
  set --
  while [ $# -lt $count ] && read -rd '' argument; do set -- "$@" "$argument"; done
  answer=$()" +
           command + R"() || exit
  echo "$answer"
done
)";
}

}  // namespace drover::agent
