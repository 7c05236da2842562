// SPDX-License-Identifier: Apache-2.0
// The node list and detail pages: topology, devices, allocations and drain status.
import { useMemo } from 'preact/hooks';
import { useCan } from '../data/access.js';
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
  moment,
  nodeDevices,
  nodeState,
  number,
  shareText,
  short,
  versionText,
} from '../data/model.js';
import { load, useLoadedNodes, useUsed, usedBy } from '../data/nodes.js';
import { usePolled } from '../data/polling.js';
import { to, useParam } from '../data/route.js';
import { Action, Check, Field, Long } from '../parts/action.jsx';
import { AllocTable } from '../parts/allocs.jsx';
import { ProblemNotices, ProblemTag, useProblems } from '../parts/attention.jsx';
import { AgentLogLink, Ago, Bar, Card, Facts, Head, Loaded, Search, Status } from '../parts/basics.jsx';
import { NodeMeta } from '../parts/node_meta.jsx';
import { Legend, Meter, PartialReservations, RESERVED, ResourceCell, ResourceGauge, USED } from '../parts/resources.jsx';
import { Table } from '../parts/table.jsx';
import { Topology } from '../parts/topology.jsx';
import { PluginTable } from './plugins.jsx';

const resourceColumn = ({ key, name }, used) => ({
  name,
  by: (node) => node.reserved[key] / node.whole[key] || 0,
  cell: (node) =>
    node.whole[key] > 0 && (
      <ResourceCell name={name} whole={node.whole[key]} reserved={node.reserved[key]} used={used(node, key)} />
    ),
});

const COLUMNS = [
  { name: 'Node', by: (node) => node.Name, width: '18%' },
  { name: 'Status', by: nodeState, cell: (node) => <Status of={nodeState(node)} /> },
  { name: 'Datacenter', by: (node) => node.Datacenter },
  { name: 'Address', by: (node) => node.Address },
  { name: 'Allocations', by: (node) => node.allocs.length },
];

// Returns no column while no node has a problem. The servers list the most serious problems first.
function problemColumns(problems = []) {
  const first = new Map([...problems].reverse().map((problem) => [problem.NodeID, problem]));
  first.delete(undefined);
  const cell = (node) => <ProblemTag of={first.get(node.ID)} />;
  return first.size ? [{ name: 'Problem', by: (node) => first.get(node.ID)?.Kind ?? '', cell }] : [];
}

export function Nodes() {
  const { nodes } = useLoadedNodes();
  const problems = problemColumns(useProblems().data?.Problems);
  const used = useUsed();
  const [search, setSearch] = useParam('q');
  const fits = matcher(search);
  const shown = (node) =>
    fits(node.Name, node.ID, node.Datacenter, node.NodePool, node.NodeClass, node.Address, nodeState(node));
  return (
    <>
      <Head title="Nodes">
        <Legend
          of={[
            ['Reserved', RESERVED],
            ['Used', USED],
          ]}
        />
        <Search label="Filter nodes" value={search} onInput={setSearch} />
      </Head>
      <PartialReservations />
      <Loaded query={nodes} what="nodes">
        {(list) => (
          <Table
            label="Nodes"
            columns={[...COLUMNS, ...problems, ...RESOURCES.map((resource) => resourceColumn(resource, used))]}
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

function DrainPlan({ node }) {
  const stuck = (alloc) => alloc.Action === 'cannot-move';
  return (
    <Loaded query={useQuery(v1`node/${node.ID}/drain-plan`)} what="the drain's effects">
      {({ Allocations }) =>
        Allocations.toSorted((a, b) => stuck(b) - stuck(a)).map((alloc) => (
          <p>
            <span class={`status ${stuck(alloc) ? 'bad' : ''}`}>{alloc.Name || 'Hidden allocation'}</span>{' '}
            {alloc.Description || alloc.Action}
          </p>
        ))
      }
    </Loaded>
  );
}

function Buttons({ node }) {
  const drain = (body) => put(v1`node/${node.ID}/drain`, { NodeID: node.ID, ...body });
  if (node.DrainStrategy)
    return (
      <Action need="node:write" run={() => drain({ DrainSpec: null, MarkEligible: true })}>
        Cancel drain
      </Action>
    );
  const Eligibility = node.SchedulingEligibility === 'eligible' ? 'ineligible' : 'eligible';
  const start = ({ minutes, keep }) =>
    drain({ DrainSpec: { Deadline: minutes * 60e9, IgnoreSystemJobs: Boolean(keep) } });
  const fields = (
    <>
      <DrainPlan node={node} />
      <Field label="Deadline in minutes" name="minutes" type="number" min="1" defaultValue="60" required />
      <Check label="Leave system jobs running" name="keep" />
    </>
  );
  return (
    <>
      <Action need="node:write" run={() => put(v1`node/${node.ID}/eligibility`, { NodeID: node.ID, Eligibility })}>
        Mark {Eligibility}
      </Action>
      <Action
        kind="danger"
        need="node:write"
        ask={`Drain ${node.Name}?`}
        fields={fields}
        run={start}
      >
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
  const text = `${number(gone)} of ${count(gone + left.length, 'allocation')} stopped, ${moving} migrating`;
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
        {text}. Started <Ago time={StartedAt} />
        {moment(ForceDeadline) > 0 && (
          <>
            ; deadline <Ago time={ForceDeadline} />
          </>
        )}
        .
      </p>
    </Card>
  );
}

function Devices({ node, gpus }) {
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
  const availability = ({ ID, Parent }) => {
    if (held.has(Parent)) return `with ${Parent}`;
    return rows.some((row) => row.Parent === ID && row.holder) ? 'in parts' : 'free';
  };
  const sharing = ({ Sharing: how }) =>
    how?.MemoryMB ? 'by memory' : how?.Replicas > 1 ? `${how.Replicas} replicas` : 'exclusive';
  const columns = [
    { name: 'Device', by: (device) => device.ID },
    { name: 'Model', by: ({ group }) => `${group.Vendor}/${group.Type}/${group.Name}`, width: '25%' },
    {
      name: 'Health',
      width: nodeDevices(node).every((device) => device.Healthy) ? '110px' : '200px',
      cell: (device) => (
        <>
          <Status of={device.Healthy ? 'healthy' : 'unhealthy'} />{' '}
          {!device.Healthy && (
            <Action
              need="node:write"
              ask={`Clear the fault of ${device.ID}? It can then be allocated again.`}
              done="Cleared."
              run={() => put(v1`client/device/clear?node_id=${node.ID}`, { NodeID: node.ID, DeviceID: device.ID })}
            >
              Clear fault
            </Action>
          )}
        </>
      ),
    },
    {
      name: 'Used',
      width: '130px',
      cell: ({ ID }) => (
        <Meter label="Used" amount={gpus?.find((gpu) => gpu.ID === ID)?.Percent} whole={100} colour={USED} />
      ),
    },
    { name: 'Sharing', cell: ({ group }) => sharing(group), width: '13%' },
    {
      name: 'Reserved by',
      width: '20%',
      cell: (row) => (row.holder ? holder(row.holder) : <span class="dim">{availability(row)}</span>),
    },
  ];
  return (
    <Card title="Devices" kind="flush wide">
      <Table label="Devices" columns={columns} rows={rows} />
    </Card>
  );
}

const EVENT_COLUMNS = [
  {
    name: 'Time',
    by: (event) => moment(event.Timestamp),
    cell: (event) => <Ago time={event.Timestamp} />,
    width: '120px',
  },
  { name: 'Message', cell: (event) => <Long text={event.Message} /> },
];
const PAIR_COLUMNS = [
  { name: 'Name', by: ([name]) => name },
  { name: 'Value', cell: ([, text]) => <Long text={text} /> },
];

function Details({ node: plain, allocs }) {
  const node = useMemo(() => load(plain, (allocs.data ?? []).filter(isActive)), [plain, allocs.data]);
  const { Attributes: has = {}, LastDrain } = node;
  const can = useCan();
  const utilization = usePolled(v1`utilization?node_id=${node.ID}&gpus=true`).data;
  const used = usedBy(utilization);
  return (
    <>
      <Facts
        of={{
          ID: <span class="mono">{short(node.ID)}</span>,
          Datacenter: node.Datacenter,
          Rack: node.Meta?.rack,
          'Node pool': can('node_pool:read', node.NodePool) ? (
            <a href={to.pool(node.NodePool)}>{node.NodePool}</a>
          ) : (
            node.NodePool
          ),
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
      <ProblemNotices about={(problem) => problem.NodeID === node.ID} />
      {node.DrainStrategy && <Drain node={node} allocs={allocs.data ?? []} />}
      <div class="figures">
        {RESOURCES.filter(({ key }) => node.whole[key] > 0).map((resource) => (
          <ResourceGauge
            resource={resource}
            reserved={node.reserved[resource.key]}
            used={used(node, resource.key)}
            whole={node.whole[resource.key]}
          />
        ))}
      </div>
      <PartialReservations />
      <Topology node={node} colour={jobColours(node.allocs).colour} />
      {nodeDevices(node).length > 0 && <Devices node={node} gpus={utilization?.GPUs} />}
      <Card title="Allocations" kind="flush">
        <Loaded query={allocs} what="allocations">
          {(list) => <AllocTable allocs={list} without={['Node', 'Version']} />}
        </Loaded>
      </Card>
      {node.Status === 'ready' && can('plugin:list|plugin:read') && (
        <Card title="Plugins" kind="flush">
          <PluginTable node={node.ID} />
        </Card>
      )}
      <NodeMeta node={node} />
      <div class="pair">
        <Card title="Events" kind="flush">
          <Table label="Events" columns={EVENT_COLUMNS} rows={node.Events ?? []} order="-Time" />
        </Card>
        <Card title="Attributes" kind="flush">
          <Table label="Attributes" columns={PAIR_COLUMNS} rows={entries(has)} />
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
        {node?.Status === 'ready' && <AgentLogLink node={id} />}
        {node && <Buttons node={node} />}
      </Head>
      <Loaded query={query} what="this node">
        {() => <Details node={node} allocs={allocs} />}
      </Loaded>
    </>
  );
}
