// SPDX-License-Identifier: Apache-2.0
// The variable pages. Values are hidden until requested, and writes use check-and-set.
import { useState } from 'preact/hooks';
import { put, remove, v1 } from '../data/api.js';
import { topics, useQuery } from '../data/live.js';
import { entries, matcher } from '../data/model.js';
import { go, to, useParam } from '../data/route.js';
import { Action, Field } from '../parts/action.jsx';
import { Ago, Card, Facts, Head, Loaded, Search, Tags } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

const CONFLICT = 409;
const pathOf = ({ Path, Namespace }) =>
  `/v1/var/${Path.split('/').map(encodeURIComponent).join('/')}?namespace=${encodeURIComponent(Namespace)}`;

function unlessChanged(variable, send) {
  return send(`${pathOf(variable)}&cas=${variable.ModifyIndex ?? 0}`).catch((error) => {
    if (error.status !== CONFLICT) throw error;
    throw new Error(
      variable.ModifyIndex ? 'It is locked, or has been changed meanwhile.' : 'That variable exists already.',
    );
  });
}
const save = (variable, Items) => unlessChanged(variable, (path) => put(path, { Path: variable.Path, Items }));

const ItemFields = ({ name, value }) => (
  <>
    <Field label="Key" name="key" required defaultValue={name} readOnly={Boolean(name)} />
    <label class="field">
      <span>Value</span>
      <textarea class="mono" name="value" rows={4} defaultValue={value} />
    </label>
  </>
);

const COLUMNS = [
  { name: 'Path', by: (variable) => variable.Path, width: '50%' },
  { name: 'Namespace', by: (variable) => variable.Namespace },
  { name: 'State', cell: (variable) => <Tags of={variable.Lock && ['locked']} /> },
  { name: 'Changed', by: (variable) => variable.ModifyTime, cell: (variable) => <Ago time={variable.ModifyTime} /> },
];

export function Variables() {
  const query = useQuery('/v1/vars?namespace=*', topics('Variable'));
  const [search, setSearch] = useParam('q');
  const create = ({ Path, Namespace, key, value }) =>
    save({ Path, Namespace }, { [key]: value }).then(() => go(to.variable(Path, Namespace)));
  const fields = (
    <>
      <Field label="Path" name="Path" required placeholder="nomad/jobs/web" />
      <Field label="Namespace" name="Namespace" required defaultValue="default" />
      <ItemFields />
    </>
  );
  return (
    <>
      <Head title="Variables">
        <Search label="Search variables" value={search} onInput={setSearch} />
        <Action kind="primary" ask="A new variable" fields={fields} run={create}>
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

function Items({ variable }) {
  const [shown, setShown] = useState(false);
  const set = ({ key, value }) => save(variable, { ...variable.Items, [key]: value });
  const drop = (name) => save(variable, Object.fromEntries(entries(variable.Items).filter(([key]) => key !== name)));
  const tools = (
    <>
      <button aria-pressed={shown} onClick={() => setShown(!shown)}>
        Show values
      </button>
      <Action ask="A new item" fields={<ItemFields />} run={set}>
        Add
      </Action>
    </>
  );
  return (
    <Card title="Items" tools={tools}>
      {entries(variable.Items).map(([name, value], _, all) => (
        <div class="item" key={name}>
          <b>{name}</b>
          <pre>{shown ? value : '••••••••'}</pre>
          <Action ask={`Change ${name}`} fields={<ItemFields name={name} value={value} />} run={set}>
            Change
          </Action>
          {all.length > 1 && (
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
        {query.data && (
          <Action kind="danger" ask={`Delete ${id}?`} run={destroy} done="Deleted.">
            Delete
          </Action>
        )}
      </Head>
      <Loaded query={query} what="this variable">
        {(variable) => (
          <>
            <Facts of={{ Created: <Ago time={variable.CreateTime} />, Changed: <Ago time={variable.ModifyTime} /> }} />
            <Items variable={variable} />
          </>
        )}
      </Loaded>
    </>
  );
}
