// SPDX-License-Identifier: Apache-2.0
// The list and detail pages for simple objects that users create, edit and delete.
import { refreshAccess } from '../data/access.js';
import { conflict, json, put, remove } from '../data/api.js';
import { never, useQuery } from '../data/live.js';
import { matcher } from '../data/model.js';
import { go, useParam } from '../data/route.js';
import { Action } from './action.jsx';
import { Head, Loaded, Search } from './basics.jsx';
import { Field } from './form.jsx';
import { Table } from './table.jsx';

// These routes overwrite without check-and-set, so this compares the stored object just before writing.
async function checkUnchanged(type, id, old) {
  const stored = await json(type.path(id)).catch((error) => {
    if (![403, 404].includes(error.status)) throw error;
  });
  if (stored && !old) throw new Error(`A ${type.noun} named ${id} already exists.`);
  if (stored?.ModifyIndex !== old?.ModifyIndex) throw conflict(`This ${type.noun}`);
}

function Edit({ type, old }) {
  const related = useQuery(type.related, never);
  const save = async (values) => {
    const object = { ...old, Name: values.Name.trim(), Description: values.Description, ...type.read(values, old) };
    const id = object[type.key];
    if (id) await checkUnchanged(type, id, old);
    const saved = await put(id ? type.path(id) : type.create, object);
    await refreshAccess();
    if (!old) go(type.href(id ?? saved[type.key]));
  };
  if (type.related && related.data === undefined) return null;
  const fields = (
    <>
      <Field
        label="Name"
        name="Name"
        required
        defaultValue={old?.Name}
        readOnly={Boolean(old) && type.key === 'Name'}
      />
      <Field label="Description" name="Description" defaultValue={old?.Description} />
      <type.Fields of={old ?? {}} related={related.data ?? []} />
    </>
  );
  const shared = { need: type.needWrite, fields, wide: type.wide, run: save, done: 'Saved.' };
  return old ? (
    <Action {...shared} namespace={old.Name} ask={`Edit ${type.noun} ${old.Name}`} submit="Save">
      Edit
    </Action>
  ) : (
    <Action {...shared} id="create" kind="primary" ask={`Create a ${type.noun}`}>
      Create
    </Action>
  );
}

// Returns the components {List, One} for a type of object, which is described by:
//   title, noun, home, href(id)   labels and page URLs
//   list, path(id), create        API paths; `create` is for objects whose ID the servers generate
//   related                       the API path of a list that Fields needs
//   key, needWrite, needDelete    the identifying field, and the required capabilities
//   readOnly, permanent           the names of built-in objects that cannot be edited, or deleted
//   columns, Details              what is shown besides the name and description
//   Fields, read(values, old)     the form's other fields, and their conversion to the object's
export function collection(options) {
  const type = { key: 'Name', needWrite: 'management', needDelete: 'management', ...options };
  const columns = [
    { name: 'Name', by: (each) => each.Name, width: '22%' },
    { name: 'Description', by: (each) => each.Description, width: '38%' },
    ...type.columns,
  ];
  const plural = type.title.toLowerCase();

  function List() {
    const query = useQuery(type.list);
    const [search, setSearch] = useParam('q');
    return (
      <>
        <Head title={type.title}>
          <Search label={`Filter ${plural}`} value={search} onInput={setSearch} />
          <Edit type={type} />
        </Head>
        <Loaded query={query} what={plural}>
          {(list) => (
            <Table
              label={type.title}
              columns={columns}
              order="Name"
              tall
              href={(each) => type.href(each[type.key])}
              rows={(list ?? []).filter((each) => matcher(search)(each.Name, each.Description))}
            />
          )}
        </Loaded>
      </>
    );
  }

  function One({ id }) {
    const query = useQuery(type.path(id));
    const object = query.data;
    return (
      <>
        <Head title={object?.Name ?? id} above={<a href={type.home}>{type.title}</a>}>
          {object && !type.readOnly?.includes(id) && <Edit type={type} old={object} />}
          {object && !type.permanent?.includes(id) && (
            <Action
              kind="danger"
              need={type.needDelete}
              namespace={id}
              ask={`Delete ${type.noun} ${object.Name}?`}
              run={() => remove(type.path(id)).then(() => go(type.home))}
              done="Deleted."
            >
              Delete
            </Action>
          )}
        </Head>
        {object?.Description && <p>{object.Description}</p>}
        <Loaded query={query} what={`this ${type.noun}`}>
          {() => <type.Details of={object} />}
        </Loaded>
      </>
    );
  }

  return { List, One };
}
