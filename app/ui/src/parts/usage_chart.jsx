// SPDX-License-Identifier: Apache-2.0
// A stacked column chart of the GPUs that each namespace had reserved, from the accounting records.
import { useState } from 'preact/hooks';
import { v1 } from '../data/api.js';
import { compare, groupBy, moment, number, sum } from '../data/model.js';
import { usePolled } from '../data/polling.js';
import { useParam } from '../data/route.js';
import { Card, Choice, Empty, Loaded } from './basics.jsx';
import { Legend } from './resources.jsx';

const HOUR_MS = 36e5;
const COLOURS = 8;
const RANGES = {
  '24 hours': { period: 'hour', step: HOUR_MS, columns: 24, format: { hour: 'numeric', minute: '2-digit' } },
  '7 days': { period: 'hour', step: HOUR_MS, columns: 168, format: { weekday: 'short', hour: 'numeric' } },
  '90 days': {
    period: 'day',
    step: 24 * HOUR_MS,
    columns: 90,
    format: { month: 'short', day: 'numeric', timeZone: 'UTC' },
  },
};

const meanGpus = (row) => (row.GPUHours * HOUR_MS) / Math.max(1, moment(row.End) - moment(row.Start));
const amount = (value) => (value > 0 && value < 0.1 ? '<0.1' : number(value));

// Rounds up to a number whose half is round too.
function axisTop(peak) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(1, peak)));
  return unit * [1, 2, 3, 4, 6, 8, 10].find((factor) => unit * factor >= peak - 1e-6);
}

// Returns the namespaces in name order. The largest have colours of their own.
function seriesOf(rows) {
  const all = [...groupBy(rows, (row) => row.Namespace)].map(([name, own]) => ({
    name,
    hours: sum(own, (row) => row.GPUHours),
  }));
  const largest = all.toSorted((a, b) => b.hours - a.hours).slice(0, COLOURS);
  let next = 0;
  return all
    .sort((a, b) => compare(a.name, b.name))
    .map((each) => ({ ...each, colour: `var(--job-${largest.includes(each) ? next++ : 'other'})` }));
}

function Chart({ rows, start, range }) {
  const [cursor, setCursor] = useState(null);
  const series = seriesOf(rows);
  const byColumn = groupBy(rows, (row) => Math.floor((moment(row.Start) - start) / range.step));
  const columns = Array.from(
    { length: range.columns },
    (_, at) => new Map((byColumn.get(at) ?? []).map((row) => [row.Namespace, meanGpus(row)])),
  );
  const top = axisTop(Math.max(...columns.map((column) => sum([...column.values()], Number))));
  const last = range.columns - 1;
  const time = (at) => new Date(start + at * range.step).toLocaleString([], range.format);
  const text = ({ name, hours }) =>
    cursor === null ? `${name}: ${amount(hours)} GPU-hours` : `${name}: ${amount(columns[cursor].get(name))} GPUs`;
  const onKeyDown = (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1, Home: -last, End: last }[event.key];
    if (!step) return;
    event.preventDefault();
    setCursor(Math.max(0, Math.min(last, (cursor ?? last) + step)));
  };
  return (
    <>
      <div class="chart">
        <div class="scale">
          {[top, top / 2, 0].map((value) => (
            <small>{number(value)}</small>
          ))}
        </div>
        <div
          class="columns"
          role="slider"
          tabIndex={0}
          aria-label="Time"
          aria-valuemin={0}
          aria-valuemax={last}
          aria-valuenow={cursor ?? last}
          aria-valuetext={`${time(cursor ?? last)}, ${series.map(text).join(', ')}`}
          onKeyDown={onKeyDown}
          onFocus={() => setCursor(cursor ?? last)}
          onBlur={() => setCursor(null)}
          onMouseLeave={() => setCursor(null)}
        >
          {columns.map((column, at) => (
            <div class={at === cursor ? 'pointed' : ''} onMouseEnter={() => setCursor(at)}>
              {series.map(
                ({ name, colour }) =>
                  column.has(name) && (
                    <i style={{ height: `${(100 * column.get(name)) / top}%`, background: colour }} />
                  ),
              )}
            </div>
          ))}
        </div>
        <div class="times">
          {[0, 1, 2, 3].map((third) => (
            <small>{time(Math.round((third * last) / 3))}</small>
          ))}
        </div>
      </div>
      <div class="row">
        <b>{cursor === null ? 'Total' : time(cursor)}</b>
        <Legend of={series.map((each) => [text(each), each.colour])} />
      </div>
    </>
  );
}

export function UsageChart() {
  const names = Object.keys(RANGES);
  const [name, setName] = useParam('range', names[0]);
  const range = RANGES[names.includes(name) ? name : names[0]];
  const start = (Math.floor(Date.now() / range.step) - range.columns + 1) * range.step;
  const query = usePolled(v1`usage?namespace=*&period=${range.period}&start=${new Date(start).toISOString()}`, {
    ms: 30_000,
  });
  const rows = query.data?.Rows?.filter((row) => row.GPUHours > 0);
  return (
    <Card
      title={`Reserved GPUs, average per ${range.period}`}
      tools={<Choice label="Time range" of={names} value={name} onPick={setName} />}
    >
      <Loaded query={query} what="usage">
        {() =>
          rows?.length ? (
            <Chart key={name} rows={rows} start={start} range={range} />
          ) : (
            <Empty>No GPUs were reserved in this period.</Empty>
          )
        }
      </Loaded>
    </Card>
  );
}
