// SPDX-License-Identifier: Apache-2.0
// The overview: what needs attention, then a map of datacenters, racks (`meta.rack`) and nodes coloured by job.
import { useMemo } from 'preact/hooks';
import { useCan } from '../data/access.js';
import { useJobs } from '../data/jobs.js';
import {
  RESOURCES,
  compare,
  count,
  gpuHolders,
  gpusOf,
  groupBy,
  jobColours,
  jobKey,
  matcher,
  measured,
  nodeState,
  number,
  percent,
  sum,
  takes,
  tone,
} from '../data/model.js';
import { useLoadedNodes, useRacks, useUsed } from '../data/nodes.js';
import { to, useParam } from '../data/route.js';
import { Attention } from '../parts/attention.jsx';
import { Bar, Card, Empty, Facts, Head, Loaded, Problem, Search, Status, Swatch } from '../parts/basics.jsx';
import { Figure, PartialReservations, ResourceGauge } from '../parts/resources.jsx';
import { JobTable } from './jobs.jsx';

const JOBS_LISTED_MAX = 30;
const ROOMY_NODES_MAX = 60; // larger clusters use compact tiles
const inOrder = (groups) => [...groups].sort(([a], [b]) => compare(a, b));
const taken = (allocs, key) => sum(allocs, (alloc) => takes(alloc)[key]);
const byColour = (allocs, colour) => inOrder(groupBy(allocs, (alloc) => colour(jobKey(alloc))));
const partsOf = (coloured, key) => coloured.map(([colour, allocs]) => [taken(allocs, key), colour]);

function Gpus({ node, colour }) {
  const held = gpuHolders(node, node.allocs);
  return (
    <span class="gpus">
      {gpusOf(node).map(({ ID, Healthy }) => {
        const parts = held.get(ID).map(({ share, alloc }) => [share, colour(jobKey(alloc))]);
        const names = held.get(ID).map(({ alloc }) => alloc.Name);
        const label = `${ID}: ${Healthy ? names.join(', ') || 'free' : 'unhealthy'}`;
        return <Bar parts={Healthy ? parts : [[1, 'var(--sick)']]} whole={1} label={label} />;
      })}
    </span>
  );
}

function Tile({ node, colour, picked, faded, onPick }) {
  const state = nodeState(node);
  const coloured = byColour(node.allocs, colour);
  return (
    <button
      class={`tile ${tone(state)} ${faded ? 'faded' : ''}`}
      title={node.Name}
      aria-pressed={picked}
      onClick={onPick}
    >
      <span class="name">
        <b>{node.Name}</b>
        {state === 'ready' ? <span>{number(node.allocs.length)}</span> : <Status of={state} />}
      </span>
      {[
        ['cpu', 'cpu'],
        ['memory', 'mem'],
      ].map(([key, name]) => (
        <>
          <small>{name}</small>
          <Bar
            parts={partsOf(coloured, key)}
            whole={node.whole[key]}
            label={`${percent(node.reserved[key], node.whole[key])} reserved`}
          />
        </>
      ))}
      {node.whole.gpu > 0 && (
        <>
          <small>gpu</small>
          <Gpus node={node} colour={colour} />
        </>
      )}
    </button>
  );
}

// An arrow key focuses the nearest node in its direction.
function moveFocus(event) {
  const [dx, dy] = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }[event.key] ?? [];
  if (dx === undefined) return;
  event.preventDefault();
  const from = event.target.getBoundingClientRect();
  const ways = [...event.currentTarget.querySelectorAll('.tile')].map((tile) => {
    const { x, y } = tile.getBoundingClientRect();
    const ahead = dx * (x - from.x) + dy * (y - from.y);
    return { tile, cost: ahead > 1 ? ahead + 3 * Math.abs(dx ? y - from.y : x - from.x) : Infinity };
  });
  ways.reduce((best, way) => (way.cost < best.cost ? way : best), { cost: Infinity }).tile?.focus();
}

function Gauges({ nodes, allocs, colour, used }) {
  const coloured = byColour(allocs, colour);
  return RESOURCES.map((resource) => {
    const whole = sum(nodes, (node) => node.whole[resource.key]);
    return (
      whole > 0 && (
        <ResourceGauge
          resource={resource}
          whole={whole}
          reserved={taken(allocs, resource.key)}
          used={measured(nodes, (node) => used(node, resource.key))}
          parts={partsOf(coloured, resource.key)}
        />
      )
    );
  });
}

const share = (allocs) =>
  RESOURCES.filter(({ key }) => taken(allocs, key) > 0)
    .map(({ key, text }) => text(taken(allocs, key)) + (key === 'gpu' ? ' GPU' : ''))
    .join(' · ');

function verdict(node) {
  const state = nodeState(node);
  if (state === 'draining') return 'Draining: allocations are migrating to other nodes.';
  if (state === 'ineligible') return 'Ineligible: the node receives no new allocations.';
  if (state !== 'ready') return `The node is ${state}. ${node.StatusDescription}`;
  const free = RESOURCES.filter(({ key }) => node.whole[key] > 0).map(
    ({ key, text }) => text(Math.max(0, node.whole[key] - node.reserved[key])) + (key === 'gpu' ? ' GPU' : ''),
  );
  return `Unreserved: ${new Intl.ListFormat('en-GB').format(free)}.`;
}

const NodePanel = ({ node, rack, colour, used, onClose }) => (
  <Card title={<a href={to.node(node.ID)}>{node.Name}</a>} tools={<button onClick={onClose}>Close</button>}>
    <p>{verdict(node)}</p>
    <Gauges nodes={[node]} allocs={node.allocs} used={used} colour={colour} />
    <Facts of={{ Datacenter: node.Datacenter, Rack: rack, 'Node pool': node.NodePool, Address: node.Address }} />
    <ul class="legend">
      {inOrder(groupBy(node.allocs, jobKey)).map(([key, allocs]) => (
        <li>
          <a href={allocs.length === 1 ? to.alloc(allocs[0].ID) : to.job(allocs[0].JobID, allocs[0].Namespace)}>
            <Swatch colour={colour(key)} />
            <b>{allocs[0].JobID}</b>
            <span>× {number(allocs.length)}</span>
            <small>{share(allocs)}</small>
          </a>
        </li>
      ))}
    </ul>
  </Card>
);

function JobsPanel({ jobs, colour, picked, onPick }) {
  const one = jobs.find(({ key }) => key === picked)?.allocs;
  return (
    <Card title="Reserved by job">
      <p class="dim">
        {one ? (
          <>
            <a href={to.job(one[0].JobID, one[0].Namespace)}>{one[0].JobID}</a> is on{' '}
            {count(new Set(one.map((alloc) => alloc.NodeID)).size, 'node')}.
          </>
        ) : jobs.length ? (
          'Select a job to see its nodes, or a node to see its allocations.'
        ) : (
          'No running jobs.'
        )}
      </p>
      <ul class="legend">
        {jobs.slice(0, JOBS_LISTED_MAX).map(({ key, allocs }) => (
          <li key={key}>
            <button aria-pressed={key === picked} onClick={() => onPick(key === picked ? '' : key)}>
              <Swatch colour={colour(key)} />
              <b>{key.replace(/@default$/, '')}</b>
              <span>× {number(allocs.length)}</span>
              <small>{share(allocs)}</small>
            </button>
          </li>
        ))}
      </ul>
      {jobs.length > JOBS_LISTED_MAX && <p class="dim">Search to find {jobs.length - JOBS_LISTED_MAX} more.</p>}
    </Card>
  );
}

function NodeMap({ nodes, running }) {
  const [search, setSearch] = useParam('q');
  const [nodeId, pickNode] = useParam('node');
  const [job, pickJob] = useParam('job');
  const rackOf = useRacks(nodes);
  const used = useUsed();
  const palette = useMemo(() => jobColours(running), [running]);
  const colour = (key) => (!job ? palette.colour(key) : key === job ? 'var(--accent)' : 'var(--job-other)');
  const fits = matcher(search);
  const found = palette.jobs.filter(({ key }) => fits(key));
  const wanted = new Set(job ? [job] : found.map(({ key }) => key));
  const lit = (node) =>
    (!job && fits(node.Name, node.Datacenter, rackOf(node))) || node.allocs.some((alloc) => wanted.has(jobKey(alloc)));
  const ready = nodes.filter((node) => node.Status === 'ready');
  const picked = nodes.find((node) => node.ID === nodeId);
  const rack = ([name, members]) => (
    <div class="rack" key={name}>
      <h3>{name ? `Rack ${name}` : 'No rack'}</h3>
      <div>
        {members
          .sort((a, b) => compare(a.Name, b.Name))
          .map((node) => (
            <Tile
              key={node.ID}
              node={node}
              colour={colour}
              picked={node === picked}
              faded={!lit(node)}
              onPick={() => pickNode(node === picked ? '' : node.ID)}
            />
          ))}
      </div>
    </div>
  );
  return (
    <>
      <div class="figures">
        <Figure name="Nodes ready" value={`${number(ready.length)} of ${number(nodes.length)}`}>
          {count(running.length, 'allocation')} of {count(palette.jobs.length, 'job')}
        </Figure>
        <Gauges nodes={ready} used={used} allocs={running} colour={colour} />
      </div>
      <PartialReservations />
      <div class="row">
        <h2 class="grow">Reserved resources by node</h2>
        <Search label="Node, rack or job" value={search} onInput={setSearch} />
      </div>
      <div class="split">
        <div class={nodes.length > ROOMY_NODES_MAX ? 'stack dense' : 'stack'} onKeyDown={moveFocus}>
          {!nodes.length && <Empty>No node has joined yet.</Empty>}
          {inOrder(groupBy(nodes, (node) => node.Datacenter)).map(([name, members]) => (
            <Card key={name} title={name} tools={<span class="dim">{count(members.length, 'node')}</span>}>
              <div class="racks">{inOrder(groupBy(members, rackOf)).map(rack)}</div>
            </Card>
          ))}
        </div>
        <aside class="stack" aria-label="Details">
          {picked ? (
            <NodePanel used={used} node={picked} rack={rackOf(picked)} colour={colour} onClose={() => pickNode('')} />
          ) : (
            <JobsPanel jobs={found} colour={colour} picked={job} onPick={pickJob} />
          )}
        </aside>
      </div>
    </>
  );
}

function Capacity() {
  const { nodes, allocs, running } = useLoadedNodes();
  return (
    <>
      {nodes.data && allocs.error && !allocs.data && <Problem error={allocs.error} what="allocations" />}
      <Loaded query={nodes} what="nodes">
        {(list) => <NodeMap nodes={list} running={running} />}
      </Loaded>
    </>
  );
}

const OwnJobs = () => (
  <Card title="Jobs" kind="flush">
    <Loaded query={useJobs('/v1/jobs?namespace=*')} what="jobs">
      {(jobs) => <JobTable jobs={jobs} />}
    </Loaded>
  </Card>
);

export function Cluster() {
  const can = useCan();
  return (
    <>
      <Head title="Overview" />
      {can('read-job|node:read|operator:read') ? (
        <Attention />
      ) : (
        <p class="dim">Your token may not read the cluster's health.</p>
      )}
      {can('node:read') ? <Capacity /> : can('list-jobs|read-job') && <OwnJobs />}
    </>
  );
}
