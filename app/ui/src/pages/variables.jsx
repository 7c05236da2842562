// SPDX-License-Identifier: Apache-2.0
// The variable pages. Values are hidden until requested, and writes use check-and-set.
import { useState } from 'preact/hooks';
import { allows } from '../data/access.js';
import { CONFLICT, conflict, put, remove, v1 } from '../data/api.js';
import { never, topics, useQuery } from '../data/live.js';
import { entries, matcher } from '../data/model.js';
import { go, to, useParam } from '../data/route.js';
import { Action } from '../parts/action.jsx';
import { Ago, Card, Facts, Head, Loaded, Search, Tags } from '../parts/basics.jsx';
import { Field, NamespaceField } from '../parts/form.jsx';
import { Table } from '../parts/table.jsx';

const pathOf = ({ Path, Namespace }) =>
  `/v1/var/${Path.split('/').map(encodeURIComponent).join('/')}?namespace=${encodeURIComponent(Namespace)}`;

function unlessChanged(variable, send) {
  return send(`${pathOf(variable)}&cas=${variable.ModifyIndex ?? 0}`).catch((error) => {
    if (error.status !== CONFLICT) throw error;
    if (!variable.ModifyIndex) throw new Error(`A variable already exists at ${variable.Path}.`);
    throw variable.Lock ? new Error('This variable is locked.') : conflict('This variable');
  });
}
const save = (variable, Items) => unlessChanged(variable, (path) => put(path, { Path: variable.Path, Items }));

const ItemFields = ({ name, value }) => (
  <>
    <Field label="Key" name="key" required defaultValue={name} readOnly={Boolean(name)} />
    <Field label="Value" name="value" rows={4} defaultValue={value} />
  </>
);

const COLUMNS = [
  { name: 'Path', by: (variable) => variable.Path, width: '50%' },
  { name: 'Namespace', by: (variable) => variable.Namespace },
  { name: 'State', cell: (variable) => <Tags of={variable.Lock && ['locked']} /> },
  { name: 'Modified', by: (variable) => variable.ModifyTime, cell: (variable) => <Ago time={variable.ModifyTime} /> },
];

export function Variables() {
  const query = useQuery('/v1/vars?namespace=*', topics('Variable'));
  const [search, setSearch] = useParam('q');
  const create = ({ Path, Namespace, key, value }) =>
    save({ Path, Namespace }, { [key]: value }).then(() => go(to.variable(Path, Namespace)));
  const fields = (
    <>
      <Field label="Path" name="Path" required placeholder="nomad/jobs/web" />
      <NamespaceField need="variables:write" />
      <ItemFields />
    </>
  );
  return (
    <>
      <Head title="Variables">
        <Search label="Filter variables" value={search} onInput={setSearch} />
        <Action kind="primary" id="create" need="variables:write" ask="Create a variable" fields={fields} run={create}>
          Create
        </Action>
      </Head>
      <Loaded query={query} what="variables">
        {(list) => (
          <Table
            label="Variables"
            columns={COLUMNS}
            order="Path"
            tall
            href={(each) => to.variable(each.Path, each.Namespace)}
            rows={(list ?? []).filter((each) => matcher(search)(each.Path, each.Namespace))}
          />
        )}
      </Loaded>
    </>
  );
}

function Items({ variable, writable }) {
  const [shown, setShown] = useState(false);
  const set = ({ key, value }) => save(variable, { ...variable.Items, [key]: value });
  const drop = (name) => save(variable, Object.fromEntries(entries(variable.Items).filter(([key]) => key !== name)));
  const tools = (
    <>
      <button aria-pressed={shown} onClick={() => setShown(!shown)}>
        Show values
      </button>
      {writable && (
        <Action ask="Add an item" fields={<ItemFields />} run={set}>
          Add
        </Action>
      )}
    </>
  );
  return (
    <Card title="Items" tools={tools}>
      {entries(variable.Items).map(([name, value], _, all) => (
        <div class="item" key={name}>
          <b>{name}</b>
          <pre>{shown ? value : '••••••••'}</pre>
          {writable && (
            <Action submit="Save" ask={`Edit ${name}`} fields={<ItemFields name={name} value={value} />} run={set}>
              Edit
            </Action>
          )}
          {writable && all.length > 1 && (
            <Action kind="danger" ask={`Remove ${name}?`} run={() => drop(name)}>
              Remove
            </Action>
          )}
        </div>
      ))}
    </Card>
  );
}

// The page of one variable. It updates through a blocking query instead of the event stream, because a token that may
// read a variable but not list it receives no events for it.
export function Variable({ id, namespace }) {
  const query = useQuery(pathOf({ Path: id, Namespace: namespace }));
  const granted = useQuery(v1`acl/capabilities?path=${id}`, never);
  const can = (need) => Boolean(granted.error) || allows(granted.data, need, namespace);
  const destroy = () => unlessChanged(query.data, remove).then(() => go('/ui/variables'));
  return (
    <>
      <Head
        title={id}
        above={
          <>
            <a href="/ui/variables">Variables</a> / {namespace}
          </>
        }
      >
        {query.data && can('variables:destroy') && (
          <Action kind="danger" ask={`Delete ${id}?`} run={destroy} done="Deleted.">
            Delete
          </Action>
        )}
      </Head>
      <Loaded query={query} what="this variable">
        {(variable) => (
          <>
            <Facts of={{ Created: <Ago time={variable.CreateTime} />, Modified: <Ago time={variable.ModifyTime} /> }} />
            <Items variable={variable} writable={can('variables:write')} />
          </>
        )}
      </Loaded>
    </>
  );
}
