// SPDX-License-Identifier: Apache-2.0
// The servers page. Autopilot health is not replicated state and has no events, so refreshing is manual.
import { never, useQuery } from '../data/live.js';
import { count, versionText } from '../data/model.js';
import { Ago, Facts, Head, Loaded, Status, Tags } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

const UNHEALTHY = 429; // HTTP status for an unhealthy cluster; the body is a normal health response

function reason(server, leader) {
  if (server.Healthy) return '';
  if (server.SerfStatus !== 'alive') return `gossip says it is ${server.SerfStatus}`;
  return `last heard ${server.LastContact} ago, ${(leader?.LastIndex ?? 0) - server.LastIndex} entries behind`;
}

// Returns a server's drover version from its gossip tags. The autopilot health response has only the Nomad version that
// the server is compatible with.
function versionOf(server, members) {
  const tags = members?.find((member) => member.Tags?.id === server.ID)?.Tags;
  return versionText(tags?.drover, tags?.drover_revision);
}

function Health({ of, members }) {
  const leader = of.Servers?.find((server) => server.Leader);
  const columns = [
    { name: 'Server', by: (server) => server.Name, width: '20%' },
    { name: 'Role', cell: (server) => <Tags of={[server.Leader ? 'leader' : server.Voter ? 'voter' : 'no vote']} /> },
    { name: 'State', cell: (server) => <Status of={server.Healthy ? 'healthy' : 'unhealthy'} /> },
    { name: 'Reason', cell: (server) => reason(server, leader), width: '24%' },
    { name: 'Address', by: (server) => server.Address, width: '15%' },
    { name: 'Version', by: (server) => versionOf(server, members), width: '14%' },
    { name: 'Since', cell: (server) => <Ago time={server.StableSince} /> },
  ];
  return (
    <>
      <Facts
        of={{ Leader: leader?.Name, Voters: of.Voters?.length, 'May fail': count(of.FailureTolerance, 'server') }}
      />
      <Table label="Servers" columns={columns} rows={of.Servers ?? []} order="Server" />
    </>
  );
}

export function Servers() {
  const query = useQuery('/v1/operator/autopilot/health', never, { also: UNHEALTHY });
  const members = useQuery('/v1/agent/members', never);
  const reload = () => {
    query.reload();
    members.reload();
  };
  return (
    <>
      <Head title="Servers" status={query.data && (query.data.Healthy ? 'healthy' : 'unhealthy')}>
        <button onClick={reload}>Refresh</button>
      </Head>
      {query.data && query.error && (
        <p class="notice bad" role="alert">
          {query.error.message}
        </p>
      )}
      <Loaded query={query} what="servers">
        {(health) => <Health of={health} members={members.data?.Members} />}
      </Loaded>
    </>
  );
}
