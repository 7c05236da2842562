// SPDX-License-Identifier: Apache-2.0
// Lists an allocation's volumes, with links to their pages.
import { useCan } from '../data/access.js';
import { v1 } from '../data/api.js';
import { never, useQuery } from '../data/live.js';
import { volumesOf } from '../data/model.js';
import { to } from '../data/route.js';
import { Card } from './basics.jsx';
import { Table } from './table.jsx';

export function AllocVolumes({ alloc }) {
  const can = useCan();
  const volumes = volumesOf(alloc);
  const listsHost = volumes.some(({ Type }) => Type === 'host') && can('host-volume-read');
  const dynamic = useQuery(listsHost && v1`volumes?type=host&namespace=*&node_id=${alloc.NodeID}`, never).data;
  if (!volumes.length) return null;
  // A static host volume has no page of its own, so it links to its node.
  const pageOf = ({ Type, Source }) => {
    if (Type === 'csi') return to.volume('csi', Source, alloc.Namespace);
    const found = dynamic?.find(({ Name }) => Name === Source);
    return found ? to.volume('host', found.ID, found.Namespace) : can('node:read') && to.node(alloc.NodeID);
  };
  const columns = [
    { name: 'Volume', by: (volume) => volume.Name, width: 'content' },
    {
      name: 'Source',
      by: (volume) => volume.Source,
      width: 'content',
      cell: (volume) => (pageOf(volume) ? <a href={pageOf(volume)}>{volume.Source}</a> : volume.Source),
    },
    { name: 'Type', by: (volume) => (volume.Type === 'csi' ? 'CSI' : volume.Type), width: '90px' },
    { name: 'Access', by: (volume) => (volume.ReadOnly ? 'read-only' : 'read-write'), width: '120px' },
    { name: 'Mounts', by: (volume) => volume.mounts.join(', '), width: 'content' },
  ];
  return (
    <Card title="Volumes" kind="flush">
      <Table label="Volumes" columns={columns} rows={volumes} />
    </Card>
  );
}
