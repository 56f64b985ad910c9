"""Prints one table for the rows in the output of `make bench`, and draws their ratios.

Usage: report.py LOG CHART
"""

import math
import re
import statistics
import sys
from dataclasses import dataclass, field
from html import escape
from pathlib import Path

ROW = re.compile(r"\| (.+) vs\. (.+?) \| ([\d.]+) ?(\S+) \| ([\d.]+) ?\S+ \| ([\d.]+) \|$")
LABEL_WIDTH, PLOT_WIDTH, ROW_HEIGHT = 520, 360, 24
TICKS = [0.25, 0.5, 1, 2, 4, 8]


@dataclass
class Result:
    job: str
    baseline: str
    unit: str
    own: list[float] = field(default_factory=list)
    other: list[float] = field(default_factory=list)
    ratios: list[float] = field(default_factory=list)


def read(log: str) -> list[Result]:
    results: dict[tuple[str, str], Result] = {}
    for match in filter(None, map(ROW.search, log.splitlines())):
        job, baseline, own, unit, other, ratio = match.groups()
        job = re.sub(r"\d{4,}", lambda number: f"{int(number[0]):,}", job[0].upper() + job[1:])
        result = results.setdefault((job, baseline), Result(job, baseline, unit))
        result.own.append(float(own))
        result.other.append(float(other))
        result.ratios.append(float(ratio))
    return list(results.values())


def table(results: list[Result]) -> str:
    def median(values: list[float], unit: str) -> str:
        value = statistics.median(values)
        return f"{value:,.0f}/s" if unit.endswith("/s") else f"{value:g} {unit}"

    lines = ["| Job | Baseline | Redrive | Baseline's result | Speedup | Runs |", "|---|---|---|---|---|---|"]
    for result in results:
        spread = f" ({min(result.ratios):.2f}–{max(result.ratios):.2f})" if len(result.ratios) > 1 else ""
        own, other = median(result.own, result.unit), median(result.other, result.unit)
        speedup = f"{statistics.median(result.ratios):.2f}{spread}"
        lines.append(f"| {result.job} | {result.baseline} | {own} | {other} | {speedup} | {len(result.ratios)} |")
    return "\n".join(lines)


def chart(results: list[Result]) -> str:
    def x(ratio: float) -> int:
        share = math.log(min(max(ratio, TICKS[0]), TICKS[-1]) / TICKS[0]) / math.log(TICKS[-1] / TICKS[0])
        return round(LABEL_WIDTH + share * PLOT_WIDTH)

    bottom = ROW_HEIGHT * (len(results) + 1)
    parts = ['<rect width="100%" height="100%" fill="#fff"/>']
    for tick in TICKS:
        color = "#555" if tick == 1 else "#ddd"
        parts.append(f'<path d="M{x(tick)} 8V{bottom - 8}" stroke="{color}"/>')
        parts.append(f'<text x="{x(tick)}" y="{bottom + 8}" text-anchor="middle">{tick}×</text>')
    for row, result in enumerate(results, start=1):
        y = row * ROW_HEIGHT
        parts.append(f'<text x="{LABEL_WIDTH - 12}" y="{y + 4}" text-anchor="end">{escape(result.job)}</text>')
        parts.append(f'<path d="M{x(min(result.ratios))} {y}H{x(max(result.ratios))}" stroke="#2458c5"/>')
        parts.append(f'<circle cx="{x(statistics.median(result.ratios))}" cy="{y}" r="4" fill="#2458c5"/>')
    size = f'width="{LABEL_WIDTH + PLOT_WIDTH + 24}" height="{bottom + 20}"'
    start = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13">'
    return "\n".join([start, *parts, "</svg>\n"])


if __name__ == "__main__":
    log_path, chart_path = map(Path, sys.argv[1:])
    all_results = read(log_path.read_text())
    print(table(all_results))
    chart_path.write_text(chart(all_results))
