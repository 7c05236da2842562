// SPDX-License-Identifier: Apache-2.0
// The plugins page: a cluster-wide summary of task drivers, and one node's plugins with their state and its cause.
import { useCan } from '../data/access.js';
import { put, v1 } from '../data/api.js';
import { topics, useQuery } from '../data/live.js';
import { compare, entries, groupBy } from '../data/model.js';
import { useParam } from '../data/route.js';
import { Action, Long } from '../parts/action.jsx';
import { Ago, Card, Counts, Head, Loaded, Status } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

// Lists the plugins of `node` or, if it is omitted, those of the agent that serves the web UI.
export function PluginTable({ node = '' }) {
  const query = useQuery(
    v1`plugins?node_id=${node}`,
    (event) => event.Topic === 'Node' && (!node || event.Key === node),
  );
  const restart = (name) => put(v1`client/plugin/${name}/restart?node_id=${node}`).finally(query.reload);
  const columns = [
    { name: 'Plugin', by: (plugin) => plugin.Name || plugin.File },
    { name: 'Type', by: (plugin) => plugin.Type, width: '90px' },
    { name: 'State', by: (plugin) => plugin.State, cell: (plugin) => <Status of={plugin.State} />, width: '130px' },
    { name: 'Reason', cell: (plugin) => <Long text={plugin.Reason} />, width: '36%' },
    { name: 'Launches', by: (plugin) => plugin.Launches, width: '100px' },
    { name: 'Since', cell: (plugin) => <Ago time={plugin.Since} />, width: '110px' },
    {
      name: '',
      width: '100px',
      cell: ({ Name, State }) =>
        Name &&
        State !== 'disabled' && (
          <Action
            need="node:write"
            ask={`Restart plugin ${Name}? Its tasks keep running.`}
            run={() => restart(Name)}
            done="Restarted."
          >
            Restart
          </Action>
        ),
    },
  ];
  return (
    <Loaded query={query} what="plugins">
      {({ Plugins: list }) => <Table label="Plugins" columns={columns} rows={list} order="Plugin" />}
    </Loaded>
  );
}

const state = (driver) => (driver.Healthy ? 'healthy' : driver.Detected ? 'unhealthy' : 'undetected');

const DRIVER_COLUMNS = [
  { name: 'Driver', by: ([name]) => name, width: '20%' },
  {
    name: 'Nodes',
    width: '35%',
    cell: ([, all]) => (
      <Counts of={Object.fromEntries([...groupBy(all, state)].map(([name, some]) => [name, some.length]))} />
    ),
  },
  {
    name: 'Unhealthy on',
    cell: ([, all]) =>
      all
        .filter((driver) => state(driver) === 'unhealthy')
        .slice(0, 10)
        .map(({ node }) => (
          <a class="holder" href={`/ui/plugins?node=${node.ID}`}>
            {node.Name}
          </a>
        )),
  },
];

export function Plugins() {
  const nodes = (useQuery('/v1/nodes', topics('Node')).data ?? [])
    .filter((node) => node.Status === 'ready')
    .sort((a, b) => compare(a.Name, b.Name));
  const [node, pick] = useParam('node', nodes[0]?.ID);
  const drivers = nodes.flatMap((each) =>
    entries(each.Drivers).map(([name, driver]) => ({ ...driver, name, node: each })),
  );
  const chooser = nodes.length > 0 && (
    <select aria-label="Node" value={node} onChange={(event) => pick(event.target.value)}>
      {nodes.map(({ ID, Name }) => (
        <option value={ID}>{Name}</option>
      ))}
    </select>
  );
  return (
    <>
      <Head title="Plugins" />
      {useCan()('plugin:list|plugin:read') && (
        <Card title="Plugins by node" kind="flush" tools={chooser}>
          <PluginTable node={node} />
        </Card>
      )}
      {drivers.length > 0 && (
        <Card title="Drivers in the cluster" kind="flush">
          <Table
            label="Drivers"
            columns={DRIVER_COLUMNS}
            rows={[...groupBy(drivers, ({ name }) => name)]}
            order="Driver"
          />
        </Card>
      )}
    </>
  );
}
