// SPDX-License-Identifier: Apache-2.0
// The tokens page: sign-in, the user's token and capabilities and, for a management token, all other tokens.
import { useState } from 'preact/hooks';
import { access } from '../data/access.js';
import { put, remove, token, v1 } from '../data/api.js';
import { never, useQuery } from '../data/live.js';
import { entries, moment, short } from '../data/model.js';
import { to } from '../data/route.js';
import { Action } from '../parts/action.jsx';
import { Ago, Card, Facts, Head, Loaded, Pairs, Status, Tags } from '../parts/basics.jsx';
import { Check, Checks, Field, prefixed } from '../parts/form.jsx';
import { SignIn } from '../parts/sign_in.jsx';
import { Table } from '../parts/table.jsx';
import { PolicyLinks, namesOf } from './acl.jsx';

const Grants = ({ of }) =>
  of.Type === 'management' ? (
    <Tags of={['management']} />
  ) : (
    <>
      <PolicyLinks names={of.Policies} />
      {of.Roles?.map((role) => (
        <a class="tag" href={to.role(role.ID)}>
          role {role.Name}
        </a>
      ))}
    </>
  );

function Expiry({ of }) {
  const at = moment(of.ExpirationTime);
  if (!at) return 'never';
  return at < Date.now() ? <Status of="expired" /> : <Ago time={of.ExpirationTime} />;
}

function CreateToken({ onCreated }) {
  const policies = useQuery('/v1/acl/policies', never).data;
  const roles = useQuery('/v1/acl/roles', never).data;
  if (policies === undefined || roles === undefined) return null;
  const create = (values) =>
    put('/v1/acl/token', {
      Name: values.Name,
      Type: 'client',
      Policies: prefixed(values, 'policy').map(([name]) => name),
      Roles: prefixed(values, 'role').map(([Name]) => ({ Name })),
      ExpirationTTL: values.ttl || undefined,
      Global: Boolean(values.global),
    }).then(onCreated);
  const fields = (
    <>
      <Field label="Name" name="Name" required />
      <Checks label="Policies" name="policy" options={namesOf(policies)} />
      <Checks label="Roles" name="role" options={namesOf(roles)} />
      <Field label="Time to live" name="ttl" hint="For example 8h. If empty, the token never expires." />
      <Check label="Global (valid in all regions)" name="global" />
    </>
  );
  return (
    <Action id="create" ask="Create a token" fields={fields} run={create}>
      Create
    </Action>
  );
}

function AllTokens({ own }) {
  const query = useQuery('/v1/acl/tokens');
  const [created, setCreated] = useState();
  const columns = [
    { name: 'Name', by: (each) => each.Name },
    { name: 'Accessor ID', cell: (each) => <span class="mono dim">{short(each.AccessorID)}</span> },
    { name: 'Policies and roles', cell: (each) => <Grants of={each} />, width: '28%' },
    { name: 'Created', by: (each) => each.CreateIndex, cell: (each) => <Ago time={each.CreateTime} /> },
    { name: 'Expires', cell: (each) => <Expiry of={each} /> },
    {
      name: '',
      width: '100px',
      cell: ({ AccessorID, Name }) =>
        AccessorID !== own.AccessorID && (
          <Action
            key={AccessorID}
            kind="danger"
            ask={`Revoke ${Name || short(AccessorID)}?`}
            done="Revoked."
            run={() => remove(v1`acl/token/${AccessorID}`)}
          >
            Revoke
          </Action>
        ),
    },
  ];
  return (
    <>
      {created && (
        <p class="notice" role="status">
          Secret ID of {created.Name}: <code class="secret">{created.SecretID}</code>
        </p>
      )}
      <Card title="All tokens" kind="flush" tools={<CreateToken onCreated={setCreated} />}>
        <Loaded query={query} what="tokens">
          {(list) => <Table label="Tokens" columns={columns} rows={list} order="-Created" />}
        </Loaded>
      </Card>
    </>
  );
}

function Capabilities({ of }) {
  const rows = [
    ['Cluster', of.Cluster],
    ...entries(of.Namespaces).map(([name, list]) => [`Namespace ${name}`, list]),
    ...entries(of.NodePools).map(([name, list]) => [`Node pool ${name}`, list]),
  ].filter(([, list]) => list.length);
  return (
    <Card title="Effective capabilities">
      <Pairs of={Object.fromEntries(rows.map(([name, list]) => [name, <Tags of={list} />]))} />
    </Card>
  );
}

export function Tokens() {
  const secret = token.use();
  const granted = access.use();
  const query = useQuery(secret && '/v1/acl/token/self', never);
  const head = <Head title="Tokens">{secret && <button onClick={() => token.set('')}>Sign out</button>}</Head>;
  if (granted?.ACLEnabled === false)
    return (
      <>
        {head}
        <p class="notice warn">ACLs are disabled: anyone who can reach this agent has full access.</p>
      </>
    );
  if (!secret || granted?.invalid)
    return (
      <>
        {head}
        <SignIn />
      </>
    );
  return (
    <>
      {head}
      <Loaded query={query} what="your token">
        {(own) => (
          <>
            <Card title="Your token">
              <Facts
                of={{
                  Name: own.Name,
                  'Accessor ID': <code>{own.AccessorID}</code>,
                  'Policies and roles': <Grants of={own} />,
                  Expires: <Expiry of={own} />,
                }}
              />
            </Card>
            {own.Type === 'management' ? <AllTokens own={own} /> : granted?.Cluster && <Capabilities of={granted} />}
          </>
        )}
      </Loaded>
    </>
  );
}
