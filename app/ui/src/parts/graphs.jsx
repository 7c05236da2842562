// SPDX-License-Identifier: Apache-2.0
// Live CPU and memory graphs of an allocation, starting when the page opens. Loaded on demand, with uPlot.
import 'uplot/dist/uPlot.min.css';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import UPlot from 'uplot';
import { isTransient, records, request, v1 } from '../data/api.js';
import { useLinked } from '../data/live.js';
import { megabytes, megahertz } from '../data/model.js';
import { pause } from '../data/signal.js';
import { Card, Facts, Problem } from './basics.jsx';
import { colourOf, dark } from './theme.js';

export const SAMPLES_MAX = 600;
const SECONDS_MIN = 60;

function options(colour, text, onCursor) {
  const axis = { stroke: colourOf('dim'), ticks: { show: false }, font: `11px ${colourOf('sans')}` };
  const times = (_, ticks) => ticks.map((tick) => new Date(1000 * tick).toTimeString().slice(0, 8));
  return {
    width: 100,
    height: 170,
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    padding: [8, 4, 0, 0],
    scales: {
      x: { range: (_, first, last) => [Math.min(first, last - SECONDS_MIN), last] },
      y: { range: (_, least, most) => [0, Math.max(4, 1.25 * most)] },
    },
    axes: [
      { ...axis, grid: { show: false }, values: times, space: 100, size: 26 },
      { ...axis, grid: { stroke: colourOf('line'), width: 1 }, values: (_, ticks) => ticks.map(text), size: 70 },
    ],
    series: [{}, { stroke: colourOf(colour), fill: `${colourOf(colour)}26`, width: 2, points: { show: false } }],
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx)] },
  };
}

// A sample has its Unix time in `at`, and its value in `field`.
export function Graph({ title, samples, field, given, text, colour }) {
  const box = useRef();
  const plot = useRef();
  const [pointed, setPointed] = useState(null);
  const theme = dark.use();
  useLayoutEffect(() => {
    const made = new UPlot(options(colour, text, setPointed), [[], []], box.current);
    const sizes = new ResizeObserver(([{ contentRect }]) => made.setSize({ width: contentRect.width, height: 170 }));
    sizes.observe(box.current);
    plot.current = made;
    return () => {
      sizes.disconnect();
      made.destroy();
    };
  }, [theme]);
  useLayoutEffect(() => {
    plot.current.setData([samples.map((sample) => sample.at), samples.map((sample) => sample[field])]);
  }, [samples, theme]);
  const shown = samples[pointed] ?? samples.at(-1);
  return (
    <Card
      title={title}
      tools={
        shown && (
          <span>
            <b>{text(shown[field])}</b> <span class="dim">used of {text(given)} reserved</span>
          </span>
        )
      }
    >
      <div class="graph" ref={box} role="img" aria-label={`${title}: ${samples.length} samples`} />
    </Card>
  );
}

export default function Graphs({ id, given, diskSize }) {
  const [samples, setSamples] = useState([]);
  const [error, setError] = useState();
  useLinked(
    async (abort) => {
      while (!abort.aborted) {
        try {
          const response = await request(v1`client/allocation/${id}/stats/stream`, { abort });
          setError(null);
          for await (const {
            Timestamp,
            DiskBytes,
            ResourceUsage: { CpuStats, MemoryStats },
          } of records(response)) {
            const memory = (MemoryStats.RSS || MemoryStats.Usage) / 2 ** 20;
            setSamples((old) => [
              ...old.slice(1 - SAMPLES_MAX),
              { at: Timestamp / 1e9, cpu: CpuStats.TotalTicks, memory, disk: (DiskBytes ?? 0) / 2 ** 20 },
            ]);
          }
        } catch (thrown) {
          if (thrown.status) setError(thrown);
          if (!isTransient(thrown)) return;
        }
        await pause(2000, abort);
      }
    },
    [id],
  );
  if (error) return <Problem error={error} what="resource usage" />;
  const disk = samples.at(-1)?.disk;
  return (
    <>
      <div class="pair">
        <Graph title="CPU" samples={samples} field="cpu" given={given.cpu} text={megahertz} colour="job-0" />
        <Graph title="Memory" samples={samples} field="memory" given={given.memory} text={megabytes} colour="job-1" />
      </div>
      {disk > 0 && <Facts of={{ Disk: `${megabytes(disk)} used of ${megabytes(diskSize)} reserved` }} />}
    </>
  );
}
