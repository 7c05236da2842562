// SPDX-License-Identifier: Apache-2.0
// The batch queue: a table of all waiting jobs, and one job's place in it.
import { v1 } from '../data/api.js';
import { duration, moment } from '../data/model.js';
import { usePolled } from '../data/polling.js';
import { to } from '../data/route.js';
import { Long } from './action.jsx';
import { Card, Facts } from './basics.jsx';
import { Table } from './table.jsx';

const REASONS = {
  capacity: ['Capacity', 'busy'],
  services: ['Services', 'warn'],
  nodes: ['Nodes', 'warn'],
  quota: ['Quota', 'warn'],
  'failed-node': ['Failed node', 'warn'],
  dependency: ['Dependency', 'quiet'],
  held: ['Held', 'quiet'],
  'array-limit': ['Array limit', 'quiet'],
  'never-fits': ['Never fits', 'bad'],
};

function reason(job) {
  const [name, tone] = REASONS[job.Reason] ?? [job.Reason, 'quiet'];
  return <span class={`status ${tone}`}>{name}</span>;
}

function expectedStart({ ExpectedStart: time }) {
  if (!time) return <span class="dim">unknown</span>;
  const minutes = Math.round((moment(time) - Date.now()) / 60_000);
  const hours = minutes >= 60 ? `${Math.floor(minutes / 60)} h ` : '';
  return <time title={new Date(time).toLocaleString()}>{minutes > 0 ? `in ${hours}${minutes % 60} min` : 'soon'}</time>;
}

export const Since = ({ time }) => duration(Math.max(0, Date.now() - moment(time)));

const COLUMNS = [
  { name: 'Job', by: (job) => job.JobID, width: '17%' },
  { name: 'Reason', by: (job) => job.Reason, cell: reason, width: '125px' },
  {
    name: 'Position',
    by: (job) => job.Position || Number.MAX_VALUE,
    cell: (job) => job.Position || '–',
    width: '90px',
  },
  {
    name: 'Expected start',
    by: (job) => moment(job.ExpectedStart) || Number.MAX_VALUE,
    cell: expectedStart,
    width: '125px',
  },
  { name: 'Namespace', by: (job) => job.Namespace, width: '110px' },
  {
    name: 'Waiting',
    by: (job) => -moment(job.WaitingSince),
    cell: (job) => <Since time={job.WaitingSince} />,
    width: '85px',
  },
  { name: 'Details', cell: (job) => <Long text={job.Description} /> },
];

export const QueueTable = ({ jobs }) => (
  <Table
    label="Queue"
    columns={COLUMNS}
    rows={jobs}
    href={(job) => to.job(job.JobID, job.Namespace)}
    order="Position"
    empty="No batch job is waiting."
  />
);

const WAITS_FOR_TURN = ['capacity', 'quota', 'array-limit'];

// Shows a batch job's place in the queue. `children` are its placement failures, which matter only if it waits for
// something other than its turn.
export function QueueCard({ job, tools, children }) {
  const { data: queue, error } = usePolled(v1`queue?namespace=${job.Namespace}&job=${job.ID}`);
  if (!queue && !error) return null;
  const entry = queue?.Jobs[0];
  const isRoutine = WAITS_FOR_TURN.includes(entry?.Reason);
  return (
    <Card title={isRoutine ? 'In the queue' : 'Placement failures'} kind={isRoutine ? '' : 'diagnosis warn'} tools={tools}>
      {entry && (
        <Facts
          of={{
            'Queue position': entry.Position > 0 && (
              <a href="/ui/gpus">
                {entry.Position} of {queue.Length}
              </a>
            ),
            'Expected start': expectedStart(entry),
            Reason: entry.Description,
          }}
        />
      )}
      {!isRoutine && children}
    </Card>
  );
}
