// SPDX-License-Identifier: Apache-2.0
// Draws line charts as SVG.
#pragma once
#include <string>
#include <vector>

namespace drover::cli {

// Both axes start at zero.
struct LineChart {
    struct Point {
        double x, y;
    };
    struct Series {
        std::string name;
        std::vector<Point> points = {};
    };
    std::string title, x_label;
    std::vector<Series> series;
};

// Returns a document with the charts one below the other. Labels are not escaped.
std::string charts_svg(const std::vector<LineChart>& charts);

}  // namespace drover::cli
