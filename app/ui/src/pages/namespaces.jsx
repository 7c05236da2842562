// SPDX-License-Identifier: Apache-2.0
// The namespace pages.
import { useCan } from '../data/access.js';
import { v1 } from '../data/api.js';
import { useJobs } from '../data/jobs.js';
import { to } from '../data/route.js';
import { Card, Facts, Loaded, Pairs } from '../parts/basics.jsx';
import { collection } from '../parts/collection.jsx';
import { Field, PairsField, parsePairs } from '../parts/form.jsx';
import { QuotaCard } from '../parts/quota.jsx';
import { JobTable } from './jobs.jsx';
import { GpuRuns } from './runs.jsx';

function NamespaceJobs({ name }) {
  const query = useJobs(v1`jobs?namespace=${name}`, (event) => event.Namespace === name);
  return (
    <Card title="Jobs" kind="flush">
      <Loaded query={query} what="jobs">
        {(list) => <JobTable jobs={(list ?? []).filter((job) => !job.ParentID)} />}
      </Loaded>
    </Card>
  );
}

function Details({ of }) {
  const can = useCan();
  const { Capabilities: allowed, NodePoolConfiguration: pools } = of;
  return (
    <>
      <Facts
        of={{
          Quota: of.Quota || 'none',
          'Fair-share weight': of.FairShareWeight ?? 1,
          'Default node pool': pools?.Default || 'default',
          'Allowed node pools': pools?.Allowed?.join(', '),
          'Denied node pools': pools?.Denied?.join(', '),
          'Enabled drivers': allowed?.EnabledTaskDrivers?.join(', '),
          'Disabled drivers': allowed?.DisabledTaskDrivers?.join(', '),
          'Enabled network modes': allowed?.EnabledNetworkModes?.join(', '),
          'Disabled network modes': allowed?.DisabledNetworkModes?.join(', '),
        }}
      />
      {of.Quota && <QuotaCard name={of.Quota} />}
      {can('list-jobs|read-job', of.Name) && <GpuRuns namespace={of.Name} />}
      {can('list-jobs|read-job', of.Name) && <NamespaceJobs name={of.Name} />}
      <Card title="Metadata">
        <Pairs of={of.Meta} />
      </Card>
    </>
  );
}

export const namespaces = collection({
  title: 'Namespaces',
  noun: 'namespace',
  home: '/ui/namespaces',
  href: to.namespace,
  list: '/v1/namespaces',
  path: (name) => v1`namespace/${name}`,
  permanent: ['default'],
  columns: [
    { name: 'Quota', by: (each) => each.Quota || 'none' },
    { name: 'Fair-share weight', by: (each) => each.FairShareWeight ?? 1 },
  ],
  Details,
  Fields: ({ of }) => (
    <>
      <div class="pair">
        <Field label="Quota" name="Quota" defaultValue={of.Quota} placeholder="none" />
        <Field
          label="Fair-share weight"
          name="weight"
          type="number"
          step="any"
          defaultValue={of.FairShareWeight}
          placeholder="1"
        />
      </div>
      <PairsField label="Metadata" name="Meta" of={of.Meta} />
    </>
  ),
  read: ({ Quota, weight, Meta }) => ({
    Quota,
    FairShareWeight: weight ? Number(weight) : undefined,
    Meta: parsePairs(Meta),
  }),
});
