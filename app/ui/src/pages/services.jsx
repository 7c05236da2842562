// SPDX-License-Identifier: Apache-2.0
// The service pages: addresses and check results.
import { v1 } from '../data/api.js';
import { topics, useQuery } from '../data/live.js';
import { count, hostPort, matcher } from '../data/model.js';
import { to, useParam } from '../data/route.js';
import { Long } from '../parts/action.jsx';
import { AllocLink, Card, Head, JobLink, Loaded, Search, Status, Tags } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

const COLUMNS = [
  { name: 'Service', by: (service) => service.ServiceName },
  {
    name: 'Checks',
    by: (service) => service.Failing ?? 0,
    cell: ({ Failing }) =>
      Failing ? (
        <span class="status bad">{count(Failing, 'instance')} failing</span>
      ) : (
        <span class="dim">none failing</span>
      ),
  },
  { name: 'Namespace', by: (service) => service.Namespace },
  { name: 'Tags', cell: (service) => <Tags of={service.Tags} />, width: '35%' },
];

export function Services() {
  const query = useQuery('/v1/services?namespace=*', topics('Service'));
  const [search, setSearch] = useParam('q');
  const rows = (spaces) =>
    (spaces ?? [])
      .flatMap(({ Namespace, Services: all }) => all.map((one) => ({ ...one, Namespace })))
      .filter((service) => matcher(search)(service.ServiceName, service.Namespace, service.Tags));
  return (
    <>
      <Head title="Services">
        <Search label="Filter services" value={search} onInput={setSearch} />
      </Head>
      <Loaded query={query} what="services">
        {(spaces) => (
          <Table
            label="Services"
            columns={COLUMNS}
            rows={rows(spaces)}
            order="Service"
            tall
            href={(service) => to.service(service.ServiceName, service.Namespace)}
          />
        )}
      </Loaded>
    </>
  );
}

const checkResults = (instance) =>
  (instance.Checks ?? []).map((check) => `${check.Name}: ${check.Output || check.Status}`).join('; ');

const INSTANCE_COLUMNS = [
  {
    name: 'Address',
    by: ({ Address, Port }) => hostPort(Address, Port),
    width: 'content',
  },
  {
    name: 'Status',
    by: (instance) => instance.Status,
    width: '120px',
    cell: (instance) => <Status of={instance.Checks?.length ? instance.Status : 'no checks'} />,
  },
  { name: 'Checks', by: checkResults, cell: (instance) => <Long text={checkResults(instance)} />, width: 'content' },
  { name: 'Job', by: (instance) => instance.JobID, cell: (instance) => <JobLink of={instance} />, width: 'content' },
  { name: 'Allocation', cell: (instance) => <AllocLink id={instance.AllocID} />, width: '110px' },
  { name: 'Datacenter', by: (instance) => instance.Datacenter, width: 'content' },
];

const OWN_COLUMNS = [
  { name: 'Service', by: (instance) => instance.ServiceName, width: 'content' },
  ...['Status', 'Checks', 'Address', 'Allocation'].map((name) => INSTANCE_COLUMNS.find((each) => each.name === name)),
];

// Lists the service instances of a job or an allocation, the failing ones first.
export function ServiceChecks({ instances, namespace }) {
  return (
    instances?.length > 0 && (
      <Card title="Services" kind="flush">
        <Table
          label="Services"
          columns={OWN_COLUMNS}
          rows={instances}
          order="Status"
          href={(instance) => to.service(instance.ServiceName, namespace)}
        />
      </Card>
    )
  );
}

export const Service = ({ id, namespace }) => (
  <>
    <Head
      title={id}
      above={
        <>
          <a href="/ui/services">Services</a> / {namespace}
        </>
      }
    />
    <Loaded query={useQuery(v1`service/${id}?namespace=${namespace}&all=true`, topics('Service'))} what="this service">
      {(list) => <Table label="Instances" columns={INSTANCE_COLUMNS} rows={list ?? []} order="Address" tall />}
    </Loaded>
  </>
);
