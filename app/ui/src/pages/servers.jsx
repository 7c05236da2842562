// SPDX-License-Identifier: Apache-2.0
// The servers page: gossip membership, which needs node:read, joined with autopilot's health, which needs operator:read.
import { useCan } from '../data/access.js';
import { count, versionText } from '../data/model.js';
import { usePolled } from '../data/polling.js';
import { Long } from '../parts/action.jsx';
import { ProblemNotices } from '../parts/attention.jsx';
import { AgentLogLink, Ago, Facts, Head, Loaded, Problem, Status, Tags } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

const UNHEALTHY = 429; // HTTP status for an unhealthy cluster; the body is a normal health response

const healthText = (of) => (of.Healthy ? 'healthy' : 'unhealthy');

function details(peer, leader) {
  if (peer.Healthy)
    return (
      <>
        Stable since <Ago time={peer.StableSince} />
      </>
    );
  if (peer.SerfStatus !== 'alive') return `Gossip status: ${peer.SerfStatus}`;
  return (
    <Long text={`Last contact ${peer.LastContact} ago, ${(leader?.LastIndex ?? 0) - peer.LastIndex} entries behind`} />
  );
}

function ServerTable({ health, members = [] }) {
  const leader = health?.Servers?.find((server) => server.Leader);
  const rows =
    health?.Servers?.map((peer) => ({ peer, member: members.find((member) => member.Tags?.id === peer.ID) })) ??
    members.map((member) => ({ member }));
  const columns = [
    { name: 'Server', by: ({ peer, member }) => (peer ?? member).Name, width: '20%' },
    {
      name: 'Status',
      cell: ({ peer, member }) => <Status of={peer ? healthText(peer) : member.Status} />,
      width: '115px',
    },
    health && {
      name: 'Role',
      cell: ({ peer }) => <Tags of={[peer.Leader ? 'leader' : peer.Voter ? 'voter' : 'non-voter']} />,
      width: '100px',
    },
    // Autopilot's version is the Nomad version that the server is compatible with.
    { name: 'Version', by: ({ member }) => versionText(member?.Tags?.drover, member?.Tags?.drover_revision) },
    { name: 'Address', by: ({ peer, member }) => peer?.Address ?? member.Addr },
    health && { name: 'Details', cell: ({ peer }) => details(peer, leader), width: '20%' },
    {
      name: '',
      cell: ({ member }) => member?.Status === 'alive' && <AgentLogLink server={member.Name} />,
      width: '100px',
    },
  ];
  return (
    <>
      {health && (
        <Facts
          of={{
            Leader: leader?.Name,
            Voters: health.Voters?.length,
            'Failure tolerance': count(health.FailureTolerance, 'server'),
          }}
        />
      )}
      <Table label="Servers" columns={columns.filter(Boolean)} rows={rows} order="Server" />
    </>
  );
}

export function Servers() {
  const can = useCan();
  const autopilot = usePolled(can('operator:read') ? '/v1/operator/autopilot/health' : null, { also: UNHEALTHY });
  const members = usePolled('/v1/agent/members');
  const health = autopilot.error ? undefined : autopilot.data;
  return (
    <>
      <Head title="Servers" status={health && healthText(health)} />
      {autopilot.error && <Problem error={autopilot.error} what="server health" />}
      <ProblemNotices about={(problem) => !problem.JobID && !problem.NodeID} />
      <Loaded query={health ? autopilot : members} what="servers">
        {() => <ServerTable health={health} members={members.data?.Members} />}
      </Loaded>
    </>
  );
}
