// SPDX-License-Identifier: Apache-2.0
// The node list and detail pages: topology, devices, allocations and drain status.
import { useMemo } from 'preact/hooks';
import { put, v1 } from '../data/api.js';
import { useAllocs, useQuery } from '../data/live.js';
import {
  RESOURCES,
  count,
  ended,
  entries,
  holders,
  isActive,
  jobColours,
  matcher,
  megabytes,
  moment,
  nodeDevices,
  nodeState,
  number,
  percent,
  shareText,
  short,
  versionText,
} from '../data/model.js';
import { load, useLoadedNodes } from '../data/nodes.js';
import { to, useParam } from '../data/route.js';
import { Action, Check, Field, Long } from '../parts/action.jsx';
import { AllocTable } from '../parts/allocs.jsx';
import { Ago, Bar, Card, Facts, Gauge, Head, Loaded, Search, Status } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';
import { Topology } from '../parts/topology.jsx';
import { PluginTable } from './plugins.jsx';

const fill = ({ key, name, text }) => ({
  name,
  by: (node) => node.used[key] / node.whole[key] || 0,
  cell: ({ used, whole }) =>
    whole[key] > 0 && (
      <span class="counts narrow">
        <Bar
          parts={[[used[key], 'var(--accent)']]}
          whole={whole[key]}
          label={`${text(used[key])} of ${text(whole[key])}`}
        />
        {percent(used[key], whole[key])}
      </span>
    ),
});

const COLUMNS = [
  { name: 'Node', by: (node) => node.Name, width: '18%' },
  { name: 'State', by: nodeState, cell: (node) => <Status of={nodeState(node)} /> },
  { name: 'Datacenter', by: (node) => node.Datacenter },
  { name: 'Address', by: (node) => node.Address },
  { name: 'Allocations', by: (node) => node.allocs.length },
  ...RESOURCES.map(fill),
];

export function Nodes() {
  const { nodes } = useLoadedNodes();
  const [search, setSearch] = useParam('q');
  const fits = matcher(search);
  const shown = (node) =>
    fits(node.Name, node.ID, node.Datacenter, node.NodePool, node.NodeClass, node.Address, nodeState(node));
  return (
    <>
      <Head title="Nodes">
        <Search label="Search nodes" value={search} onInput={setSearch} />
      </Head>
      <Loaded query={nodes} what="nodes">
        {(list) => (
          <Table
            label="Nodes"
            columns={COLUMNS}
            rows={list.filter(shown)}
            href={(node) => to.node(node.ID)}
            order="Node"
            tall
          />
        )}
      </Loaded>
    </>
  );
}

function Buttons({ node }) {
  const drain = (body) => put(v1`node/${node.ID}/drain`, { NodeID: node.ID, ...body });
  if (node.DrainStrategy)
    return <Action run={() => drain({ DrainSpec: null, MarkEligible: true })}>Cancel drain</Action>;
  const Eligibility = node.SchedulingEligibility === 'eligible' ? 'ineligible' : 'eligible';
  const start = ({ minutes, keep }) =>
    drain({ DrainSpec: { Deadline: minutes * 60e9, IgnoreSystemJobs: Boolean(keep) } });
  const fields = (
    <>
      <Field
        label="Minutes until what is left is stopped"
        name="minutes"
        type="number"
        min="1"
        defaultValue="60"
        required
      />
      <Check label="Leave system jobs running" name="keep" />
    </>
  );
  return (
    <>
      <Action run={() => put(v1`node/${node.ID}/eligibility`, { NodeID: node.ID, Eligibility })}>
        Mark {Eligibility}
      </Action>
      <Action kind="danger" ask={`Move all allocations away from ${node.Name}?`} fields={fields} run={start}>
        Drain
      </Action>
    </>
  );
}

function Drain({ node, allocs }) {
  const { StartedAt, ForceDeadline, IgnoreSystemJobs } = node.DrainStrategy;
  const concerned = allocs.filter((alloc) => !IgnoreSystemJobs || (alloc.JobType ?? alloc.Job?.Type) !== 'system');
  const gone = concerned.filter((alloc) => ended(alloc) && moment(alloc.ModifyTime) >= moment(StartedAt)).length;
  const left = concerned.filter(isActive);
  const moving = left.filter((alloc) => alloc.DesiredTransition?.Migrate || alloc.DesiredStatus !== 'run').length;
  const text = `${number(gone)} of ${count(gone + left.length, 'allocation')} gone, ${moving} on their way`;
  return (
    <Card title="Draining" kind="warn">
      <Bar
        parts={[
          [gone, 'var(--good-fill)'],
          [moving, 'var(--busy-fill)'],
        ]}
        whole={gone + left.length}
        label={text}
      />
      <p>
        {text}. It began <Ago time={StartedAt} />
        {moment(ForceDeadline) > 0 && (
          <>
            ; what is left is stopped <Ago time={ForceDeadline} />
          </>
        )}
        .
      </p>
    </Card>
  );
}

function Devices({ node }) {
  const held = holders(node.allocs);
  // Give each allocation its own row, since all the allocations that share a GPU would not fit on one line.
  const rows = nodeDevices(node).flatMap((device) =>
    (held.get(device.ID) ?? [null]).map((holder) => ({ ...device, holder })),
  );
  const holder = (of) => (
    <>
      <a href={to.alloc(of.alloc.ID)}>{of.alloc.Name}</a>
      {of.share < 1 && <span class="dim">{` ${shareText(of)}${of.enforced ? ', enforced' : ''}`}</span>}
    </>
  );
  const sharing = ({ Sharing: how }) =>
    how?.MemoryMB ? `by memory, ${megabytes(how.MemoryMB)}` : how?.Replicas > 1 ? `among ${how.Replicas}` : 'no';
  const columns = [
    { name: 'Device', by: (device) => device.ID },
    { name: 'Kind', by: ({ group }) => `${group.Vendor}/${group.Type}/${group.Name}`, width: '29%' },
    {
      name: 'Health',
      cell: (device) => (
        <>
          <Status of={device.Healthy ? 'healthy' : 'unhealthy'} /> <Long text={device.HealthDescription} />
        </>
      ),
    },
    { name: 'Shared', cell: ({ group }) => sharing(group), width: '18%' },
    { name: 'Held by', width: '25%', cell: (row) => (row.holder ? holder(row.holder) : <span class="dim">free</span>) },
  ];
  return (
    <Card title="Devices" kind="flush">
      <Table label="Devices" columns={columns} rows={rows} />
    </Card>
  );
}

const EVENT_COLUMNS = [
  {
    name: 'When',
    by: (event) => moment(event.Timestamp),
    cell: (event) => <Ago time={event.Timestamp} />,
    width: '120px',
  },
  { name: 'What', cell: (event) => <Long text={event.Message} /> },
];
const PAIR_COLUMNS = [
  { name: 'Name', by: ([name]) => name },
  { name: 'Value', cell: ([, text]) => <Long text={text} /> },
];

function Details({ node: plain, allocs }) {
  const node = useMemo(() => load(plain, (allocs.data ?? []).filter(isActive)), [plain, allocs.data]);
  const { Attributes: has = {}, LastDrain } = node;
  const pairs = [...entries(node.Meta).map(([name, value]) => [`meta.${name}`, value]), ...entries(has)];
  return (
    <>
      <Facts
        of={{
          ID: <span class="mono">{short(node.ID)}</span>,
          Datacenter: node.Datacenter,
          Rack: node.Meta?.rack,
          Pool: node.NodePool,
          Class: node.NodeClass,
          Address: node.HTTPAddr,
          Version: versionText(has?.['drover.version'], has?.['drover.revision']),
          Kernel: has?.['kernel.version'],
          Processor: has?.['cpu.modelname'],
          'Last drain': LastDrain && !node.DrainStrategy && (
            <>
              {LastDrain.Status}, <Ago time={LastDrain.UpdatedAt} />
            </>
          ),
        }}
      />
      {node.DrainStrategy && <Drain node={node} allocs={allocs.data ?? []} />}
      <div class="figures">
        {RESOURCES.filter(({ key }) => node.whole[key] > 0).map((resource) => (
          <Gauge resource={resource} used={node.used[resource.key]} whole={node.whole[resource.key]} />
        ))}
      </div>
      <Topology node={node} colour={jobColours(node.allocs).colour} />
      {nodeDevices(node).length > 0 && <Devices node={node} />}
      <Card title="Allocations" kind="flush">
        <Loaded query={allocs} what="allocations">
          {(list) => <AllocTable allocs={list} without={['Node', 'Version']} />}
        </Loaded>
      </Card>
      <Card title="Plugins" kind="flush">
        <PluginTable node={node.ID} />
      </Card>
      <div class="pair">
        <Card title="Events" kind="flush">
          <Table label="Events" columns={EVENT_COLUMNS} rows={node.Events ?? []} order="-When" />
        </Card>
        <Card title="Attributes" kind="flush">
          <Table label="Attributes" columns={PAIR_COLUMNS} rows={pairs} />
        </Card>
      </div>
    </>
  );
}

export function Node({ id }) {
  const query = useQuery(v1`node/${id}`, (event) => event.Key === id);
  const allocs = useAllocs(v1`node/${id}/allocations`, (alloc) => alloc.NodeID === id);
  const node = query.data;
  return (
    <>
      <Head title={node?.Name ?? short(id)} above={<a href="/ui/clients">Nodes</a>} status={node && nodeState(node)}>
        {node && <Buttons node={node} />}
      </Head>
      <Loaded query={query} what="this node">
        {() => <Details node={node} allocs={allocs} />}
      </Loaded>
    </>
  );
}
