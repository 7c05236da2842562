// SPDX-License-Identifier: Apache-2.0
// The GPU page: the batch queue, idle GPUs, each namespace's share and usage, and every GPU's utilization.
import { useCan } from '../data/access.js';
import {
  RESOURCES,
  compare,
  count,
  groupBy,
  measured,
  megabytes,
  moment,
  number,
  percent,
  sum,
} from '../data/model.js';
import { usePolled } from '../data/polling.js';
import { to } from '../data/route.js';
import { Card, Head, Loaded, NodeLink } from '../parts/basics.jsx';
import { QueueTable, Since } from '../parts/queue.jsx';
import { Figure, Legend, Meter, RESERVED, ResourceGauge, USED } from '../parts/resources.jsx';
import { Table } from '../parts/table.jsx';
import { UsageChart } from '../parts/usage_chart.jsx';

const GPU = RESOURCES.find(({ key }) => key === 'gpu');
const withStatus = (gpus, status) => gpus.filter((gpu) => gpu.Status === status);
const busy = (gpu, part = 1) => (gpu.Percent == null ? null : (part * gpu.Percent) / 100);
const holdings = (gpus) => gpus.flatMap((gpu) => gpu.Holders.map((holder) => ({ ...holder, gpu })));

// Leaves out the parts of listed devices, since both are the same capacity.
function withoutParts(gpus) {
  const listed = new Set(gpus.map((gpu) => `${gpu.NodeID}/${gpu.ID}`));
  return gpus.filter((gpu) => !listed.has(`${gpu.NodeID}/${gpu.Parent}`));
}

function Summary({ gpus, queue, wholeCluster }) {
  const [free, idle, unhealthy] = ['free', 'idle', 'unhealthy'].map((status) => withStatus(gpus, status));
  const unmeasured = gpus.filter((gpu) => gpu.Reserved > 0 && gpu.Percent == null).length;
  const oldest = queue?.Jobs.toSorted((a, b) => moment(a.WaitingSince) - moment(b.WaitingSince))[0];
  return (
    <div class="figures">
      <ResourceGauge
        resource={wholeCluster ? GPU : { ...GPU, name: 'GPUs of your jobs' }}
        whole={gpus.length}
        reserved={sum(gpus, (gpu) => gpu.Reserved)}
        used={measured(gpus, (gpu) => busy(gpu))}
      />
      {wholeCluster && (
        <Figure name="Free" value={number(free.length)}>
          {unhealthy.length ? <span class="status bad">{unhealthy.length} unhealthy</span> : 'None unhealthy'}
        </Figure>
      )}
      <Figure name="Allocated but idle" value={number(idle.length)} tone={idle.length ? 'warn' : ''}>
        {percent(idle.length, gpus.filter((gpu) => gpu.Reserved > 0).length)} of allocated GPUs
        {unmeasured > 0 && `; ${unmeasured} not measured`}
      </Figure>
      {queue && (
        <Figure name="Waiting jobs" value={number(Math.max(queue.Length, queue.Jobs.length))}>
          {oldest ? (
            <>
              Longest wait: <Since time={oldest.WaitingSince} />
            </>
          ) : (
            'The queue is empty'
          )}
        </Figure>
      )}
    </div>
  );
}

const IDLE_COLUMNS = [
  { name: 'Job', by: (held) => held.JobID, width: '17%' },
  {
    name: 'Idle for',
    by: ({ gpu }) => -moment(gpu.IdleSince),
    cell: ({ gpu }) => <Since time={gpu.IdleSince} />,
    width: '90px',
  },
  {
    name: 'Memory used',
    by: ({ gpu }) => gpu.MemoryMB,
    cell: ({ gpu }) => (gpu.MemoryMB == null ? '–' : megabytes(gpu.MemoryMB)),
    width: '125px',
  },
  { name: 'Namespace', by: (held) => held.Namespace, width: '110px' },
  { name: 'Node', by: ({ gpu }) => gpu.NodeName, cell: ({ gpu }) => <NodeLink of={gpu} /> },
  { name: 'Model', by: ({ gpu }) => gpu.Model },
  { name: 'GPU', by: ({ gpu }) => gpu.ID },
];

const shareColumn = (name, field, colour) => ({
  name,
  by: (team) => team[field],
  cell: (team) => <Meter label={name} amount={team[field]} whole={1} colour={colour} />,
  width: '18%',
});
const SHARE_COLUMNS = [
  { name: 'Namespace', by: (team) => team.Namespace, width: '17%' },
  { name: 'GPUs reserved', by: (team) => team.reserved, cell: (team) => number(team.reserved), width: '125px' },
  { name: 'GPUs used', by: (team) => team.used, cell: (team) => (team.used == null ? '–' : number(team.used)) },
  { name: 'Weight', by: (team) => team.Weight, width: '85px' },
  shareColumn('Fair share', 'Target', 'var(--quiet-fill)'),
  shareColumn('Recent share', 'Usage', RESERVED),
  { name: 'Waiting jobs', by: (team) => team.Waiting },
];

// The utilization of a shared GPU is attributed to its holders in proportion to their shares.
function teams(queue, gpus) {
  const held = groupBy(holdings(gpus), (holder) => holder.Namespace);
  const parts = groupBy(gpus, (gpu) => `${gpu.NodeID}/${gpu.Parent}`);
  const size = (gpu) => (gpu.Parent ? 1 / parts.get(`${gpu.NodeID}/${gpu.Parent}`).length : 1);
  return queue.Namespaces.map((team) => {
    const own = held.get(team.Namespace) ?? [];
    return {
      ...team,
      reserved: sum(own, ({ gpu, Share }) => Share * size(gpu)),
      used: measured(own, ({ gpu, Share }) => busy(gpu, (Share * size(gpu)) / gpu.Reserved)),
    };
  });
}

const STATUS_COLOURS = [
  ['Used', USED],
  ['Reserved', 'var(--reserved-tint)'],
  ['Idle', 'var(--warn-fill)'],
  ['Unhealthy', 'var(--bad-fill)'],
  ['Free', 'var(--track)'],
];

function GpuCell({ gpu }) {
  const facts = [gpu.Status, gpu.Percent != null && `${gpu.Percent}% used`, ...gpu.Holders.map(({ JobID }) => JobID)];
  const label = `${gpu.ID}: ${facts.filter(Boolean).join(', ')}`;
  return (
    <i class={gpu.Status} role="img" aria-label={label} title={label} style={{ '--level': `${gpu.Percent ?? 0}%` }} />
  );
}

const GpuMap = ({ gpus }) => (
  <Card title="Utilization by node" tools={<Legend of={STATUS_COLOURS} />}>
    <div class="gpu-map">
      {[...groupBy(gpus, (gpu) => gpu.NodeID).values()]
        .sort(([a], [b]) => compare(a.NodeName, b.NodeName))
        .map((own) => (
          <div key={own[0].NodeID}>
            <header>
              <b>
                <NodeLink of={own[0]} />
              </b>
              <small>{count(own.length, 'GPU')}</small>
            </header>
            <div>
              {own.map((gpu) => (
                <GpuCell gpu={gpu} />
              ))}
            </div>
          </div>
        ))}
    </div>
  </Card>
);

export function Gpus() {
  const can = useCan();
  const readsJobs = can('read-job');
  const utilization = usePolled('/v1/utilization?namespace=*&gpus=true', { ms: 10_000 });
  const queue = usePolled(readsJobs ? '/v1/queue?namespace=*' : null);
  const gpus = utilization.data?.GPUs ?? [];
  const idle = holdings(withStatus(gpus, 'idle'));
  return (
    <>
      <Head title="GPUs and queue" />
      <Loaded query={utilization} what="GPU utilization">
        {() => gpus.length > 0 && <Summary gpus={withoutParts(gpus)} queue={queue.data} wholeCluster={can('node:read')} />}
      </Loaded>
      {readsJobs && (
        <>
          <Card
            title="Batch queue"
            kind="flush wide"
            tools={queue.data && <span class="dim">Order: {queue.data.Order}</span>}
          >
            <Loaded query={queue} what="the queue">
              {({ Jobs }) => <QueueTable jobs={Jobs} />}
            </Loaded>
          </Card>
          {idle.length > 0 && (
            <Card title="Allocated but idle" kind="flush wide">
              <Table
                label="Idle GPUs"
                columns={IDLE_COLUMNS}
                rows={idle}
                href={(held) => to.alloc(held.AllocID)}
                order="-Idle for"
              />
            </Card>
          )}
          {queue.data?.Namespaces.length > 0 && (
            <Card title="Share by namespace" kind="flush wide">
              <Table label="Shares" columns={SHARE_COLUMNS} rows={teams(queue.data, gpus)} order="Namespace" />
            </Card>
          )}
          <UsageChart />
        </>
      )}
      {gpus.length > 0 && <GpuMap gpus={withoutParts(gpus)} />}
    </>
  );
}
