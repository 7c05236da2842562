// SPDX-License-Identifier: Apache-2.0
// The service pages: addresses and check results.
import { v1 } from '../data/api.js';
import { topics, useQuery } from '../data/live.js';
import { hostPort, matcher } from '../data/model.js';
import { to, useParam } from '../data/route.js';
import { Long } from '../parts/action.jsx';
import { AllocLink, Head, JobLink, Loaded, Search, Status, Tags } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

const COLUMNS = [
  { name: 'Service', by: (service) => service.ServiceName },
  { name: 'Namespace', by: (service) => service.Namespace },
  { name: 'Tags', cell: (service) => <Tags of={service.Tags} />, width: '50%' },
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
        <Search label="Search services" value={search} onInput={setSearch} />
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

const said = (instance) =>
  (instance.Checks ?? []).map((check) => `${check.Name}: ${check.Output || check.Status}`).join('; ');

const INSTANCE_COLUMNS = [
  {
    name: 'Address',
    by: ({ Address, Port }) => hostPort(Address, Port),
    width: '18%',
  },
  { name: 'State', cell: (instance) => <Status of={instance.Checks?.length ? instance.Status : 'no checks'} /> },
  { name: 'Checks', cell: (instance) => <Long text={said(instance)} />, width: '32%' },
  { name: 'Job', by: (instance) => instance.JobID, cell: (instance) => <JobLink of={instance} /> },
  { name: 'Allocation', cell: (instance) => <AllocLink id={instance.AllocID} /> },
  { name: 'Datacenter', by: (instance) => instance.Datacenter },
];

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
    <Loaded query={useQuery(v1`service/${id}?namespace=${namespace}`, topics('Service'))} what="this service">
      {(list) => <Table label="Instances" columns={INSTANCE_COLUMNS} rows={list ?? []} order="Address" tall />}
    </Loaded>
  </>
);
