// SPDX-License-Identifier: Apache-2.0
// The pages of ACL policies and roles. A client token sees only its own.
import { v1 } from '../data/api.js';
import { to } from '../data/route.js';
import { Card, Facts, Tags } from '../parts/basics.jsx';
import { collection } from '../parts/collection.jsx';
import { Checks, Field, prefixed } from '../parts/form.jsx';

const EXAMPLE = 'namespace "default" {\n  policy = "read"\n}\n';

export const namesOf = (list) => (list ?? []).map((each) => each.Name);
export const PolicyLinks = ({ names }) =>
  (names ?? []).map((name) => (
    <a class="tag" href={to.policy(name)}>
      {name}
    </a>
  ));

const workloads = (policy) =>
  [policy.JobACL, ...(policy.JobACLs ?? [])]
    .filter((each) => each?.Namespace)
    .map(({ Namespace, JobID, Group, Task }) => [Namespace, JobID, Group, Task].filter(Boolean).join(' / '));

export const policies = collection({
  title: 'Policies',
  noun: 'policy',
  home: '/ui/policies',
  href: to.policy,
  list: '/v1/acl/policies',
  path: (name) => v1`acl/policy/${name}`,
  wide: true,
  columns: [{ name: 'Attached workloads', cell: (policy) => <Tags of={workloads(policy)} /> }],
  Details: ({ of }) => (
    <>
      <Facts of={{ 'Attached workloads': workloads(of).join(', ') }} />
      <Card title="Rules">
        <pre class="wrap">{of.Rules}</pre>
      </Card>
    </>
  ),
  Fields: ({ of }) => <Field label="Rules" name="Rules" rows={14} required defaultValue={of.Rules ?? EXAMPLE} />,
  read: ({ Rules }) => ({ Rules, RulesJSON: undefined }),
});

export const roles = collection({
  title: 'Roles',
  noun: 'role',
  home: '/ui/roles',
  href: to.role,
  key: 'ID',
  list: '/v1/acl/roles',
  path: (id) => v1`acl/role/${id}`,
  create: '/v1/acl/role',
  related: '/v1/acl/policies',
  columns: [{ name: 'Policies', cell: (role) => <Tags of={namesOf(role.Policies)} /> }],
  Details: ({ of }) => (
    <>
      <Facts of={{ ID: <code>{of.ID}</code> }} />
      <Card title="Policies">
        <div>
          <PolicyLinks names={namesOf(of.Policies)} />
        </div>
      </Card>
    </>
  ),
  Fields: ({ of, related }) => (
    <Checks label="Policies" name="policy" options={namesOf(related)} checked={namesOf(of.Policies)} />
  ),
  read: (values) => ({ Policies: prefixed(values, 'policy').map(([Name]) => ({ Name })) }),
});
