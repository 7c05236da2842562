// SPDX-License-Identifier: Apache-2.0
// The tokens page: sign-in, the user's token and, for a management token, all other tokens.
import { useState } from 'preact/hooks';
import { json, put, remove, token, v1 } from '../data/api.js';
import { never, useQuery } from '../data/live.js';
import { moment, short } from '../data/model.js';
import { Action, Field } from '../parts/action.jsx';
import { Ago, Card, Facts, Head, Loaded, Status, Tags } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

const rights = (of) =>
  of.Type === 'management'
    ? ['management']
    : [...(of.Policies ?? []), ...(of.Roles ?? []).map((role) => `role ${role.Name}`)];
const expired = (of) => moment(of.ExpirationTime) > 0 && moment(of.ExpirationTime) < Date.now();

function SignIn() {
  const [error, setError] = useState();
  const submit = async (event) => {
    event.preventDefault();
    const secret = new FormData(event.target).get('secret').trim();
    try {
      await json('/v1/acl/token/self', { secret });
      token.set(secret);
    } catch (thrown) {
      setError(thrown.message);
    }
  };
  return (
    <Card title="Sign in">
      <form class="row" onSubmit={submit}>
        <input
          class="grow mono"
          name="secret"
          type="password"
          aria-label="Secret ID"
          placeholder="Secret ID"
          required
          autocomplete="off"
        />
        <button class="primary">Sign in</button>
      </form>
      {error && (
        <p class="notice bad" role="alert">
          That token was not taken: {error}
        </p>
      )}
      <p class="dim">
        It stays in this browser until you sign out. <code>drover login</code> gets one by single sign-on.
      </p>
    </Card>
  );
}

function AllTokens({ own }) {
  const query = useQuery('/v1/acl/tokens');
  const [made, setMade] = useState();
  const create = async ({ Name, policies, ttl }) =>
    setMade(
      await put('/v1/acl/token', {
        Name,
        Type: 'client',
        Policies: policies.split(/[\s,]+/).filter(Boolean),
        ExpirationTTL: ttl || undefined,
      }),
    );
  const fields = (
    <>
      <Field label="Name" name="Name" required />
      <Field label="Policies" name="policies" required />
      <Field label="Valid for (empty: for ever)" name="ttl" placeholder="8h" />
    </>
  );
  const columns = [
    { name: 'Token', by: (each) => each.Name },
    { name: 'Accessor', cell: (each) => <span class="mono dim">{short(each.AccessorID)}</span> },
    { name: 'Rights', cell: (each) => <Tags of={rights(each)} />, width: '28%' },
    { name: 'Created', by: (each) => each.CreateIndex, cell: (each) => <Ago time={each.CreateTime} /> },
    { name: 'Expires', cell: (each) => (expired(each) ? <Status of="expired" /> : <Ago time={each.ExpirationTime} />) },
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
      {made && (
        <p class="notice" role="status">
          The secret of {made.Name}: <code>{made.SecretID}</code>
        </p>
      )}
      <Card
        title="All tokens"
        kind="flush"
        tools={
          <Action ask="A new token" fields={fields} run={create}>
            Create
          </Action>
        }
      >
        <Loaded query={query} what="tokens">
          {(list) => <Table label="Tokens" columns={columns} rows={list} order="-Created" />}
        </Loaded>
      </Card>
    </>
  );
}

export function Tokens() {
  const secret = token.use();
  const { data: own, error } = useQuery('/v1/acl/token/self', never);
  const open = /disabled/i.test(error?.message ?? own?.AccessorID);
  return (
    <>
      <Head title="Tokens">{secret && <button onClick={() => token.set('')}>Sign out</button>}</Head>
      {open && <p class="notice warn">Access control is off: whoever reaches this agent may do everything.</p>}
      {!open && secret && error && (
        <p class="notice bad" role="alert">
          Your token is not taken: {error.message}
        </p>
      )}
      {!open && (secret ? error : error || own) && <SignIn />}
      {!open && secret && own && (
        <>
          <Card title="Your token">
            <Facts
              of={{
                Name: own.Name,
                Accessor: <span class="mono">{own.AccessorID}</span>,
                Rights: <Tags of={rights(own)} />,
                Expires: own.ExpirationTime ? <Ago time={own.ExpirationTime} /> : 'never',
              }}
            />
          </Card>
          {own.Type === 'management' && <AllTokens own={own} />}
        </>
      )}
    </>
  );
}
