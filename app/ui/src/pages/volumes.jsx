// SPDX-License-Identifier: Apache-2.0
// The volume pages: dynamic and static host volumes, CSI volumes, and the health of CSI plugins.
import { useCan } from '../data/access.js';
import { put, remove, v1 } from '../data/api.js';
import { topics, useQuery } from '../data/live.js';
import { bytes, entries, matcher, short } from '../data/model.js';
import { go, to, useParam } from '../data/route.js';
import { Action } from '../parts/action.jsx';
import { AllocTable } from '../parts/allocs.jsx';
import { Ago, Card, Facts, Head, Loaded, NodeLink, Pairs, Problem, Search, Status } from '../parts/basics.jsx';
import { Field, NamespaceField, PairsField, parsePairs } from '../parts/form.jsx';
import { Table } from '../parts/table.jsx';

const LIST_CSI = 'csi-list-volume|csi-read-volume|csi-mount-volume|list-jobs';
export const LIST_VOLUMES = `host-volume-read|node:read|${LIST_CSI}`;
const ACCESS_MODES = [
  'single-node-writer',
  'single-node-reader-only',
  'single-node-single-writer',
  'single-node-multi-writer',
];

const stateOf = (volume) => volume.State ?? (volume.Schedulable ? 'ready' : 'unhealthy');
const capacityOf = (volume) => volume.CapacityBytes ?? volume.Capacity ?? 0;
const healthy = (of, part) =>
  of[`${part}Expected`] > 0 && `${of[`${part}Healthy`]} of ${of[`${part}Expected`]} healthy`;
const nodeName = (nodes, id) => nodes.find((node) => node.ID === id)?.Name ?? short(id);
const useNodes = () => useQuery(useCan()('node:read') && '/v1/nodes', topics('Node')).data ?? [];

const COLUMNS = [
  { name: 'Volume', by: (volume) => volume.Name, width: '24%' },
  { name: 'Status', by: stateOf, cell: (volume) => <Status of={stateOf(volume)} /> },
  { name: 'Type', by: (volume) => volume.type },
  { name: 'Namespace', by: (volume) => volume.Namespace },
  { name: 'Plugin', by: (volume) => volume.PluginID },
  { name: 'Node', by: (volume) => volume.node },
  { name: 'Claimed by', by: (volume) => volume.claimedBy },
  { name: 'Capacity', by: capacityOf, cell: (volume) => (capacityOf(volume) ? bytes(capacityOf(volume)) : '–') },
];
const PLUGIN_COLUMNS = [
  { name: 'Plugin', by: (plugin) => plugin.ID, width: '24%' },
  { name: 'Provider', by: (plugin) => plugin.Provider },
  { name: 'Controllers', cell: (plugin) => healthy(plugin, 'Controllers') },
  { name: 'Nodes', cell: (plugin) => healthy(plugin, 'Nodes') },
];

function CreateHostVolume({ nodes }) {
  const create = async ({ size, AccessMode, Parameters, ...rest }) => {
    const { Volume: made } = await put(v1`volume/host/create?namespace=${rest.Namespace}`, {
      Volume: {
        ...rest,
        RequestedCapacityMinBytes: Math.round(size * 2 ** 30),
        RequestedCapabilities: [{ AccessMode, AttachmentMode: 'file-system' }],
        Parameters: parsePairs(Parameters),
      },
    });
    go(to.volume('host', made.ID, made.Namespace));
  };
  const ready = nodes.filter((node) => node.Status === 'ready').map((node) => [node.ID, node.Name]);
  const fields = (
    <>
      <div class="pair">
        <Field label="Name" name="Name" required />
        <NamespaceField need="host-volume-create" />
        <Field label="Plugin" name="PluginID" required defaultValue="mkdir" />
        <Field label="Node" name="NodeID" options={[['', 'any'], ...ready]} />
        <Field label="Access mode" name="AccessMode" options={ACCESS_MODES} />
        <Field label="Minimum capacity (GiB)" name="size" type="number" min="0" step="any" />
      </div>
      <PairsField label="Plugin parameters" name="Parameters" />
    </>
  );
  return (
    <Action kind="primary" need="host-volume-create" ask="Create a host volume" fields={fields} run={create}>
      Create
    </Action>
  );
}

export function Volumes() {
  const can = useCan();
  const nodes = useNodes();
  const host = useQuery(can('host-volume-read') && '/v1/volumes?type=host&namespace=*');
  const claims = useQuery(can('host-volume-read') && '/v1/volumes/claims?namespace=*').data ?? [];
  const csi = useQuery(can(LIST_CSI) && '/v1/volumes?type=csi&namespace=*', topics('CSIVolume', 'Node'));
  const plugins = useQuery(can('plugin:list') && '/v1/plugins?type=csi', topics('Node')).data;
  const [search, setSearch] = useParam('q');
  const rows = [
    ...(host.data ?? []).map((each) => ({
      ...each,
      State: nodes.some((node) => node.ID === each.NodeID && node.Status === 'down') ? 'down' : each.State,
      claimedBy: claims.find((claim) => claim.VolumeID === each.ID)?.JobID,
      type: 'dynamic host',
      node: nodeName(nodes, each.NodeID),
      href: to.volume('host', each.ID, each.Namespace),
    })),
    ...(csi.data ?? []).map((each) => ({
      ...each,
      Name: each.ID,
      type: 'CSI',
      href: to.volume('csi', each.ID, each.Namespace),
    })),
    ...nodes.flatMap((node) =>
      entries(node.HostVolumes)
        .filter(([, volume]) => !volume.ID)
        .map(([Name]) => ({ Name, State: node.Status, type: 'static host', node: node.Name, href: to.node(node.ID) })),
    ),
  ].filter((each) => matcher(search)(each.Name, each.ID, each.type, each.Namespace, each.PluginID, each.node));
  const loading = (can('host-volume-read') && !host.key) || (can(LIST_CSI) && !csi.key);
  return (
    <>
      <Head title="Volumes">
        <Search label="Filter volumes" value={search} onInput={setSearch} />
        <CreateHostVolume nodes={nodes} />
      </Head>
      {host.error && <Problem error={host.error} what="host volumes" />}
      {csi.error && <Problem error={csi.error} what="CSI volumes" />}
      <Table
        label="Volumes"
        columns={COLUMNS}
        rows={rows}
        order="Volume"
        href={(each) => each.href}
        empty={loading ? 'Loading…' : null}
        tall
      />
      {plugins?.length > 0 && (
        <Card title="CSI plugins" kind="flush">
          <Table label="CSI plugins" columns={PLUGIN_COLUMNS} rows={plugins} order="Plugin" />
        </Card>
      )}
    </>
  );
}

function Details({ volume }) {
  const nodes = useNodes();
  return (
    <>
      {volume.Error && <p class="notice bad">{volume.Error}</p>}
      <Facts
        of={{
          ID: <code>{volume.ID}</code>,
          'External ID': volume.ExternalID,
          Plugin: volume.PluginID,
          Controllers: healthy(volume, 'Controllers'),
          Nodes: healthy(volume, 'Nodes'),
          Node: volume.NodeID && <NodeLink of={{ ...volume, NodeName: nodeName(nodes, volume.NodeID) }} />,
          Capacity: capacityOf(volume) > 0 && bytes(capacityOf(volume)),
          'Access modes': volume.RequestedCapabilities?.map((each) => each.AccessMode).join(', '),
          Created: <Ago time={volume.CreateTime} />,
          'Host path': volume.HostPath && <code>{volume.HostPath}</code>,
        }}
      />
      <Card title="Allocations" kind="flush">
        <AllocTable allocs={volume.Allocations ?? []} />
      </Card>
      <Card title="Plugin parameters">
        <Pairs of={volume.Parameters} />
      </Card>
    </>
  );
}

// `id` is "host/ID" or "csi/ID".
export function Volume({ id: typeAndId, namespace }) {
  const [, type = 'host', id] = typeAndId.match(/^(?:(host|csi)\/)?(.*)$/s);
  const path = v1`volume/${type}/${id}?namespace=${namespace}`;
  const query = useQuery(path);
  const volume = query.data;
  const name = (type === 'host' && volume?.Name) || id;
  const removal =
    type === 'host'
      ? { need: 'host-volume-delete', ask: `Delete volume ${name} and its data?`, done: 'Deleted.', children: 'Delete' }
      : {
          need: 'csi-write-volume',
          ask: `Deregister volume ${name}? The storage provider keeps its data.`,
          done: 'Deregistered.',
          children: 'Deregister',
        };
  return (
    <>
      <Head
        title={name}
        status={volume && stateOf(volume)}
        above={
          <>
            <a href="/ui/volumes">Volumes</a> / {namespace}
          </>
        }
      >
        {volume && (
          <Action
            kind="danger"
            namespace={namespace}
            run={() => remove(path).then(() => go('/ui/volumes'))}
            {...removal}
          />
        )}
      </Head>
      <Loaded query={query} what="this volume">
        {() => <Details volume={volume} />}
      </Loaded>
    </>
  );
}
