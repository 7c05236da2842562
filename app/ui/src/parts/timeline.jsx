// SPDX-License-Identifier: Apache-2.0
// The timeline: draws allocations as bars on a time axis with a mark for each task event, and lists those events.
import { useMemo } from 'preact/hooks';
import { ended, entries, moment, short, tone } from '../data/model.js';
import { to } from '../data/route.js';
import { Long } from './action.jsx';
import { AllocLink, Card, clock } from './basics.jsx';
import { Table } from './table.jsx';

const eventsOf = (alloc) =>
  entries(alloc.TaskStates).flatMap(([task, state]) =>
    (state.Events ?? []).map((event) => ({ ...event, task, alloc, at: moment(event.Time) })),
  );

export function eventTone(event) {
  const exit = event.ExitCode || Number(event.Details?.exit_code);
  if (event.FailsTask || /Fail|Not Restarting|Unhealthy/i.test(event.Type)) return 'bad';
  if (/Restart/.test(event.Type) || (event.Type === 'Terminated' && exit)) return 'warn';
  return event.Type === 'Started' ? 'good' : 'quiet';
}

export function timeText(ms) {
  const at = new Date(ms);
  const today = at.toDateString() === new Date().toDateString();
  const time = at.toTimeString().slice(0, 8);
  return today ? time : `${at.toLocaleDateString([], { month: 'short', day: 'numeric' })} ${time}`;
}

const EVENT_COLUMNS = [
  {
    name: 'Time',
    by: (event) => event.Time,
    cell: (event) => <span class="mono">{timeText(event.at)}</span>,
    width: '160px',
  },
  {
    name: 'Allocation',
    by: (event) => event.alloc.ID,
    cell: (event) => <AllocLink id={event.alloc.ID} />,
    width: '120px',
  },
  { name: 'Task', by: (event) => event.task, width: '14%' },
  {
    name: 'Event',
    by: (event) => event.Type,
    width: '190px',
    cell: (event) => <span class={`status ${eventTone(event)}`}>{event.Type}</span>,
  },
  { name: 'Message', cell: (event) => <Long text={event.DisplayMessage} /> },
];

export function Events({ allocs }) {
  const rows = useMemo(() => allocs.flatMap(eventsOf), [allocs]);
  const columns = EVENT_COLUMNS.filter(({ name }) => allocs.length > 1 || name !== 'Allocation');
  return (
    <Card title="Events" kind="flush">
      <Table label="Events" columns={columns} rows={rows} order="-Time" />
    </Card>
  );
}

function endOf(alloc) {
  if (!ended(alloc)) return Date.now();
  const finished = Object.values(alloc.TaskStates ?? {}).map((state) => moment(state.FinishedAt));
  return Math.max(0, ...finished) || moment(alloc.ModifyTime);
}

export function Timeline({ allocs }) {
  clock.use();
  const from = allocs.reduce((first, alloc) => Math.min(first, moment(alloc.CreateTime)), Date.now());
  const until = allocs.reduce((last, alloc) => Math.max(last, endOf(alloc)), from + 1000);
  const part = (ms) => `${(100 * ms) / (until - from)}%`;
  const lane = (alloc) => (
    <div class="lane">
      <span
        class={tone(alloc.ClientStatus)}
        role="img"
        aria-label={alloc.ClientStatus}
        title={alloc.ClientStatus}
        style={{ left: part(moment(alloc.CreateTime) - from), width: part(endOf(alloc) - moment(alloc.CreateTime)) }}
      />
      {eventsOf(alloc).map((event) => (
        <i
          class={eventTone(event)}
          style={{ left: part(Math.min(event.at, until) - from) }}
          title={`${timeText(event.at)} ${event.task}: ${event.DisplayMessage}`}
        />
      ))}
    </div>
  );
  const axis = (
    <div class="axis">
      {[0, 1, 2, 3, 4].map((at) => (
        <span>{timeText(from + (at * (until - from)) / 4)}</span>
      ))}
    </div>
  );
  const columns = [
    {
      name: 'Allocation',
      by: (alloc) => alloc.CreateIndex,
      width: '28%',
      cell: (alloc) => (
        <>
          {alloc.Name} <span class="mono dim">{short(alloc.ID)}</span>
        </>
      ),
    },
    { name: 'Version', by: (alloc) => alloc.JobVersion, width: '90px' },
    { name: axis, cell: lane },
  ];
  return (
    <>
      <Table
        label="Allocations"
        columns={columns}
        rows={allocs}
        href={(alloc) => to.alloc(alloc.ID)}
        order="-Allocation"
      />
      <Events allocs={allocs} />
    </>
  );
}
