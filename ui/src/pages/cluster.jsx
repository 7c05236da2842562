// SPDX-License-Identifier: Apache-2.0
// The cluster map: datacenters, racks (`meta.rack`), and nodes coloured by the jobs that they run.
import { useMemo } from 'preact/hooks';
import {
  RESOURCES,
  compare,
  count,
  gpusOf,
  groupBy,
  holders,
  jobColours,
  jobKey,
  matcher,
  nodeState,
  number,
  percent,
  sum,
  takes,
  tone,
} from '../data/model.js';
import { useLoadedNodes, useRacks } from '../data/nodes.js';
import { to, useParam } from '../data/route.js';
import { Bar, Card, Empty, Facts, Gauge, Head, Loaded, Problem, Search, Status, Swatch } from '../parts/basics.jsx';

const JOBS_LISTED_MAX = 30;
const ROOMY_NODES_MAX = 60; // larger clusters use compact tiles
const inOrder = (groups) => [...groups].sort(([a], [b]) => compare(a, b));
const taken = (allocs, key) => sum(allocs, (alloc) => takes(alloc)[key]);
const byColour = (allocs, colour) => inOrder(groupBy(allocs, (alloc) => colour(jobKey(alloc))));
const partsOf = (coloured, key) => coloured.map(([colour, allocs]) => [taken(allocs, key), colour]);

function Gpus({ node, colour }) {
  const held = holders(node.allocs);
  return (
    <span class="gpus">
      {gpusOf(node).map(({ ID, Healthy }) => {
        const parts = (held.get(ID) ?? []).map(({ share, alloc }) => [share, colour(jobKey(alloc))]);
        const label = `${ID}: ${
          !Healthy
            ? 'unhealthy'
            : (held
                .get(ID)
                ?.map(({ alloc }) => alloc.Name)
                .join(', ') ?? 'free')
        }`;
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
            label={percent(node.used[key], node.whole[key])}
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

function Gauges({ nodes, allocs, colour }) {
  const coloured = byColour(allocs, colour);
  return RESOURCES.map((resource) => {
    const whole = sum(nodes, (node) => node.whole[resource.key]);
    return (
      whole > 0 && (
        <Gauge
          resource={resource}
          whole={whole}
          used={taken(allocs, resource.key)}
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
  if (state === 'draining') return 'Its allocations are being moved away, and it takes no new ones.';
  if (state === 'ineligible') return 'It is marked ineligible: what runs stays, nothing new comes.';
  if (state !== 'ready') return `It takes nothing while it is ${state}. ${node.StatusDescription}`;
  const free = RESOURCES.filter(({ key }) => node.whole[key] > 0).map(
    ({ key, text }) => text(Math.max(0, node.whole[key] - node.used[key])) + (key === 'gpu' ? ' GPU' : ''),
  );
  return `It has room for ${new Intl.ListFormat('en-GB').format(free)}.`;
}

const NodePanel = ({ node, rack, colour, onClose }) => (
  <Card title={<a href={to.node(node.ID)}>{node.Name}</a>} tools={<button onClick={onClose}>Close</button>}>
    <p>{verdict(node)}</p>
    <Gauges nodes={[node]} allocs={node.allocs} colour={colour} />
    <Facts of={{ Datacenter: node.Datacenter, Rack: rack, Pool: node.NodePool, Address: node.Address }} />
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
    <Card title="What runs">
      <p class="dim">
        {one ? (
          <>
            <a href={to.job(one[0].JobID, one[0].Namespace)}>{one[0].JobID}</a> is on{' '}
            {count(new Set(one.map((alloc) => alloc.NodeID)).size, 'node')}.
          </>
        ) : jobs.length ? (
          'Pick a job to see where it runs, or a node to see what it holds.'
        ) : (
          'Nothing yet.'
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
      {jobs.length > JOBS_LISTED_MAX && (
        <p class="dim">The search finds {jobs.length - JOBS_LISTED_MAX} smaller ones.</p>
      )}
    </Card>
  );
}

function Picture({ nodes, running, search }) {
  const [nodeId, pickNode] = useParam('node');
  const [job, pickJob] = useParam('job');
  const rackOf = useRacks(nodes);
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
        <div class="gauge">
          <span class="dim">Nodes ready</span>
          <b>
            {number(ready.length)} of {number(nodes.length)}
          </b>
          <Bar
            parts={[
              [ready.length, 'var(--good-fill)'],
              [nodes.length - ready.length, 'var(--bad-fill)'],
            ]}
            whole={nodes.length}
            label="Nodes that are ready"
          />
          <small>
            {count(running.length, 'allocation')} of {count(palette.jobs.length, 'job')}
          </small>
        </div>
        <Gauges nodes={ready} allocs={running} colour={colour} />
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
        <aside class="stack" aria-label="Explanation">
          {picked ? (
            <NodePanel node={picked} rack={rackOf(picked)} colour={colour} onClose={() => pickNode('')} />
          ) : (
            <JobsPanel jobs={found} colour={colour} picked={job} onPick={pickJob} />
          )}
        </aside>
      </div>
    </>
  );
}

export function Cluster() {
  const { nodes, allocs, running } = useLoadedNodes();
  const [search, setSearch] = useParam('q');
  return (
    <>
      <Head title="Cluster">
        <Search label="Node, rack or job" value={search} onInput={setSearch} />
      </Head>
      {nodes.data && allocs.error && !allocs.data && <Problem error={allocs.error} what="allocations" />}
      <Loaded query={nodes} what="nodes">
        {(list) => <Picture nodes={list} running={running} search={search} />}
      </Loaded>
    </>
  );
}
