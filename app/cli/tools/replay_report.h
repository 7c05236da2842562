// SPDX-License-Identifier: Apache-2.0
// Presents the result of a replay.
#pragma once
#include "simulator/replay/replay.h"

namespace drover::cli {

struct ReplayReport {
    std::string text, json, svg;
};

ReplayReport replay_report(const server::replay::Setup& setup, const server::replay::FillResult& result);
ReplayReport replay_report(const server::replay::Setup& setup, const server::replay::HistoryResult& result);

}  // namespace drover::cli
