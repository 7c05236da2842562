// SPDX-License-Identifier: Apache-2.0
#include "cli/tools/svg_chart.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

namespace drover::cli {
namespace {

constexpr double kChartWidth = 900, kChartHeight = 280;
constexpr double kPlotLeft = 60, kPlotRight = 870, kPlotTop = 45, kPlotBottom = 225, kLegendEntryWidth = 130;
// Distinguishable with colour blindness.
constexpr const char* kSeriesColours[] = {"#0072b2", "#d55e00", "#009e73"};

// Maps values to pixels, with ticks at round numbers.
struct ChartAxis {
    double from, to, step = 1;
    int ticks = 1;

    void fit(const LineChart& chart, double LineChart::Point::*coordinate, double ticks_max) {
        double max = 0;
        for (const auto& series : chart.series)
            for (const auto& point : series.points) max = std::max(max, point.*coordinate);
        if (max <= 0) return;
        const double magnitude = std::pow(10, std::floor(std::log10(max / ticks_max)));
        for (const int factor : {10, 5, 2, 1})
            if (factor == 10 || factor * magnitude * ticks_max >= max) step = factor * magnitude;
        ticks = static_cast<int>(std::ceil(max / step - 1e-6));
    }
    double pixel(double value) const { return from + (to - from) * value / (step * ticks); }
};

std::string svg_text(double x, double y, std::string_view attributes, std::string_view text) {
    return fmt::format("<text x='{:.1f}' y='{:.1f}' {}>{}</text>\n", x, y, attributes, text);
}

std::string chart_svg(const LineChart& chart) {
    ChartAxis x{kPlotLeft, kPlotRight}, y{kPlotBottom, kPlotTop};
    x.fit(chart, &LineChart::Point::x, 14);
    y.fit(chart, &LineChart::Point::y, 6);
    std::string svg = svg_text(kPlotLeft, kPlotTop - 16, "font-size='15' font-weight='bold'", chart.title);
    svg += svg_text((kPlotLeft + kPlotRight) / 2, kPlotBottom + 38, "text-anchor='middle'", chart.x_label);
    for (int i = 0; i <= x.ticks; ++i)
        svg += svg_text(x.pixel(i * x.step), kPlotBottom + 18, "text-anchor='middle'",
                        fmt::format("{:g}", i * x.step));
    for (int i = 0; i <= y.ticks; ++i) {
        const double at = y.pixel(i * y.step);
        svg += fmt::format("<path d='M{} {:.1f}H{}' stroke='#ddd'/>\n", kPlotLeft, at, kPlotRight);
        svg += svg_text(kPlotLeft - 8, at + 4, "text-anchor='end'", fmt::format("{:g}", i * y.step));
    }
    for (size_t i = 0; i < chart.series.size(); ++i) {
        const auto stroke = fmt::format("fill='none' stroke='{}' stroke-width='1.5' stroke-linejoin='round'",
                                        kSeriesColours[i % std::size(kSeriesColours)]);
        svg += fmt::format("<polyline {} points='", stroke);
        for (const auto& point : chart.series[i].points)
            svg += fmt::format("{:.1f},{:.1f} ", x.pixel(point.x), y.pixel(point.y));
        svg += "'/>\n";
        if (chart.series.size() == 1) continue;
        const double legend = kPlotRight - kLegendEntryWidth * static_cast<double>(chart.series.size() - i);
        svg += fmt::format("<path {} d='M{} {}h20'/>\n", stroke, legend, kPlotTop - 20);
        svg += svg_text(legend + 26, kPlotTop - 16, "", chart.series[i].name);
    }
    return svg;
}

}  // namespace

std::string charts_svg(const std::vector<LineChart>& charts) {
    std::string body;
    double height = 0;
    for (const auto& chart : charts) {
        body += fmt::format("<g transform='translate(0 {})'>\n{}</g>\n", height, chart_svg(chart));
        height += kChartHeight;
    }
    return fmt::format(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{0}' height='{1}' viewBox='0 0 {0} {1}' "
        "font-family='sans-serif' font-size='12' fill='#222'>\n"
        "<rect width='{0}' height='{1}' fill='white'/>\n{2}</svg>\n",
        kChartWidth, height, body);
}

}  // namespace drover::cli
