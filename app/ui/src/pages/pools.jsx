// SPDX-License-Identifier: Apache-2.0
// The node pool pages.
import { useCan } from '../data/access.js';
import { v1 } from '../data/api.js';
import { topics, useQuery } from '../data/live.js';
import { entries, nodeState } from '../data/model.js';
import { to } from '../data/route.js';
import { Card, Facts, Loaded, Pairs, Status, Tags } from '../parts/basics.jsx';
import { collection } from '../parts/collection.jsx';
import { Field, PairsField, parsePairs } from '../parts/form.jsx';
import { Table } from '../parts/table.jsx';

const BUILT_IN = ['all', 'default'];
const INHERITED = 'cluster default';

const NODE_COLUMNS = [
  { name: 'Name', by: (node) => node.Name, width: '40%' },
  { name: 'Status', by: nodeState, cell: (node) => <Status of={nodeState(node)} /> },
  { name: 'Datacenter', by: (node) => node.Datacenter },
  { name: 'Class', by: (node) => node.NodeClass },
];
const JOB_COLUMNS = [
  { name: 'Name', by: (job) => job.ID, width: '40%' },
  { name: 'Type', by: (job) => job.Type },
  { name: 'Namespace', by: (job) => job.Namespace },
  { name: 'Priority', by: (job) => job.Priority },
];

function Members({ title, path, topic, ...table }) {
  const query = useQuery(path, topics(topic));
  return (
    <Card title={title} kind="flush">
      <Loaded query={query} what={title.toLowerCase()}>
        {(list) => <Table label={title} rows={list ?? []} order="Name" {...table} />}
      </Loaded>
    </Card>
  );
}

const algorithm = (pool) => pool.SchedulerConfiguration?.SchedulerAlgorithm;
const oversubscription = (pool) =>
  ({ true: 'enabled', false: 'disabled' })[pool.SchedulerConfiguration?.MemoryOversubscriptionEnabled];

function Details({ of }) {
  const can = useCan();
  return (
    <>
      <Facts
        of={{
          'Scheduler algorithm': algorithm(of) || INHERITED,
          'Memory oversubscription': oversubscription(of) ?? INHERITED,
        }}
      />
      {can('node:read') && (
        <Members
          title="Nodes"
          path={v1`node/pool/${of.Name}/nodes`}
          topic="Node"
          columns={NODE_COLUMNS}
          href={(node) => to.node(node.ID)}
        />
      )}
      {can('list-jobs') && (
        <Members
          title="Jobs"
          path={v1`node/pool/${of.Name}/jobs?namespace=*`}
          topic="Job"
          columns={JOB_COLUMNS}
          href={(job) => to.job(job.ID, job.Namespace)}
        />
      )}
      <Card title="Metadata">
        <Pairs of={of.Meta} />
      </Card>
    </>
  );
}

export const pools = collection({
  title: 'Node pools',
  noun: 'node pool',
  home: '/ui/pools',
  href: to.pool,
  list: '/v1/node/pools',
  path: (name) => v1`node/pool/${name}`,
  needWrite: 'node_pool:write',
  needDelete: 'node_pool:delete',
  readOnly: BUILT_IN,
  permanent: BUILT_IN,
  columns: [
    { name: 'Scheduler algorithm', by: (pool) => algorithm(pool) || INHERITED },
    { name: 'Metadata', cell: (pool) => <Tags of={entries(pool.Meta).map((pair) => pair.join(' = '))} /> },
  ],
  Details,
  Fields: ({ of }) => (
    <>
      <div class="pair">
        <Field
          label="Scheduler algorithm"
          name="algorithm"
          options={[['', INHERITED], 'binpack', 'spread']}
          defaultValue={algorithm(of)}
        />
        <Field
          label="Memory oversubscription"
          name="memory"
          options={[['', INHERITED], 'enabled', 'disabled']}
          defaultValue={oversubscription(of)}
        />
      </div>
      <PairsField label="Metadata" name="Meta" of={of.Meta} />
    </>
  ),
  read: (values, old) => ({
    Meta: parsePairs(values.Meta),
    SchedulerConfiguration: {
      ...old?.SchedulerConfiguration,
      SchedulerAlgorithm: values.algorithm,
      MemoryOversubscriptionEnabled: values.memory ? values.memory === 'enabled' : undefined,
    },
  }),
});
