// SPDX-License-Identifier: Apache-2.0
// Draws a node's hardware topology: NUMA nodes with their caches, cores and memory, and the PCI switches and devices
// attached to them. Allocated cores and devices have their job's colour. A node may not report all of these details.
import { compare, count, groupBy, holders, jobKey, megabytes, nodeDevices, sum, tasksOf } from '../data/model.js';
import { to } from '../data/route.js';
import { Bar, Card, Swatch } from './basics.jsx';

function Cores({ cores, owners, kept, colour }) {
  const thread = ({ ID, Disable }) => {
    const alloc = owners.get(ID);
    if (!alloc) return <span class={Disable || kept.includes(ID) ? 'thread kept' : 'thread'}>{ID}</span>;
    const label = `Core ${ID}: ${alloc.Name}`;
    return (
      <a
        class="thread held"
        href={to.alloc(alloc.ID)}
        title={label}
        aria-label={label}
        style={{ background: colour(jobKey(alloc)) }}
      >
        {ID}
      </a>
    );
  };
  return (
    <div class="caches">
      {[...groupBy(cores, (core) => core.L3)].map(([cache, members]) => (
        <div class="cache">
          <small>{cache === undefined ? 'Cores' : 'Cores on one L3 cache'}</small>
          {[...groupBy(members, (core) => core.Physical ?? core.ID).values()].map((threads) => (
            <span class="core">{threads.map(thread)}</span>
          ))}
        </div>
      ))}
    </div>
  );
}

// Lists the devices that the node's device plugins report, and the other PCI devices in its topology.
function attached(node, topology) {
  const bus = new Map((topology.PCI ?? []).map((card) => [card.PciBusID, card]));
  const address = (device) => device.Locality?.PciBusID?.toLowerCase().slice(-12);
  const offered = nodeDevices(node).map((device) => {
    const { NumaNode, PciSwitch, LinkGroup } = { ...bus.get(address(device)), ...device.Locality };
    const { Vendor, Type, Name } = device.group;
    return {
      id: device.ID,
      kind: Type,
      name: Name.toLowerCase().startsWith(`${Vendor} `) ? Name.slice(Vendor.length + 1) : Name,
      sick: !device.Healthy,
      NumaNode,
      PciSwitch,
      LinkGroup,
    };
  });
  const told = new Set(nodeDevices(node).map(address));
  const others = [...bus.values()].filter((card) => !told.has(card.PciBusID) && card.Kind !== 'other');
  return [...offered, ...others.map((card) => ({ ...card, kind: card.Kind, name: card.Name || card.PciBusID }))];
}

function Device({ of, held = [], colour }) {
  const names = held.map(({ alloc }) => alloc.Name).join(', ');
  const who = of.sick ? 'unhealthy' : names || 'free';
  const jobs = [...groupBy(held, ({ alloc }) => alloc.JobID)].map(([job, some]) => `${job} × ${some.length}`);
  return (
    <div class={`device ${of.sick ? 'bad' : ''}`}>
      <b title={of.id}>{of.id ?? of.name}</b>
      <small title={of.id && `${of.kind} ${of.name}`}>
        {of.id ? of.name : of.kind}
        {of.LinkGroup && <span class="linked"> · {of.LinkGroup}</span>}
      </small>
      {of.id && (
        <>
          <Bar parts={held.map(({ share, alloc }) => [share, colour(jobKey(alloc))])} whole={1} label={who} />
          <small title={who}>{held.length > 1 && !of.sick ? jobs.join(', ') : who}</small>
        </>
      )}
    </div>
  );
}

const Switches = ({ devices, held, colour }) =>
  devices.length > 0 && (
    <div class="switches">
      {[...groupBy(devices, (device) => device.PciSwitch ?? '')]
        .sort(([a], [b]) => !a - !b || compare(a, b))
        .map(([name, members]) => (
          <div class="switch" style={{ flexBasis: `${136 * Math.min(members.length, 3) + 12}px` }}>
            <small>{name ? `PCI switch ${name}` : 'Devices'}</small>
            <div>
              {members.map((device) => (
                <Device of={device} held={held.get(device.id)} colour={colour} />
              ))}
            </div>
          </div>
        ))}
    </div>
  );

export function Topology({ node, colour }) {
  const topology = node.NodeResources?.Processors?.Topology ?? {};
  const tasks = node.allocs.flatMap((alloc) => tasksOf(alloc).map((task) => ({ ...task, alloc })));
  const owners = new Map(tasks.flatMap(({ Cpu, alloc }) => (Cpu?.ReservedCores ?? []).map((core) => [core, alloc])));
  const domains = [...groupBy(topology.Cores ?? [], (core) => core.NodeID)];
  const devices = attached(node, topology);
  const domainOf = (device) => (domains.length === 1 ? domains[0][0] : device.NumaNode);
  const held = holders(node.allocs);
  const painted = groupBy([...owners.values(), ...[...held.values()].flat().map(({ alloc }) => alloc)], jobKey);
  const legend = [...painted].map(([key, [alloc]]) => (
    <span class="dim">
      <Swatch colour={colour(key)} /> {alloc.JobID}
    </span>
  ));
  const domain = ([id, cores]) => {
    const at = topology.Nodes?.indexOf(id);
    const memory = topology.MemoryMB?.[at];
    const bound = sum(
      tasks.filter((task) => task.Cpu?.MemoryNode === id),
      (task) => task.Memory.MemoryMB,
    );
    return (
      <div class="numa">
        <h3>
          NUMA node {id}{' '}
          <span class="dim">
            socket {cores[0].SocketID}, {count(cores.length, 'thread')}
          </span>
        </h3>
        {memory > 0 && (
          <span class="counts">
            <Bar parts={[[bound, 'var(--accent)']]} whole={memory} label="Memory bound to this NUMA node" />
            {megabytes(bound)} of {megabytes(memory)} bound
          </span>
        )}
        <Cores
          cores={cores}
          owners={owners}
          kept={node.ReservedResources?.Cpu?.ReservedCpuCores ?? []}
          colour={colour}
        />
        <Switches devices={devices.filter((device) => domainOf(device) === id)} held={held} colour={colour} />
      </div>
    );
  };
  return (
    <Card title="Topology" tools={legend}>
      <div class="domains">{domains.map(domain)}</div>
      <Switches
        devices={devices.filter((device) => !domains.some(([id]) => id === domainOf(device)))}
        held={held}
        colour={colour}
      />
    </Card>
  );
}
