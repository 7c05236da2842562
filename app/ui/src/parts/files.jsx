// SPDX-License-Identifier: Apache-2.0
// The allocation file browser. Files are always shown as plain text, whatever their extension.
import { useState } from 'preact/hooks';
import { download, request, v1 } from '../data/api.js';
import { never, useLinked, useQuery } from '../data/live.js';
import { bytes } from '../data/model.js';
import { to, useParam } from '../data/route.js';
import { Action } from './action.jsx';
import { Ago, Empty, Loaded } from './basics.jsx';
import { Table } from './table.jsx';

const SHOWN_BYTES_MAX = 256 << 10;
const address = (id, parts) => `${to.alloc(id)}/files?path=${encodeURIComponent(`/${parts.join('/')}`)}`;

const COLUMNS = [
  {
    name: 'Name',
    by: (file) => `${file.IsDir ? 'a' : 'b'} ${file.Name}`,
    width: '45%',
    cell: (file) => file.Name + (file.IsDir ? '/' : ''),
  },
  { name: 'Size', by: (file) => file.Size, cell: (file) => (file.IsDir ? '' : bytes(file.Size)) },
  { name: 'Mode', cell: (file) => <span class="mono dim">{file.FileMode}</span> },
  { name: 'Modified', by: (file) => file.ModTime, cell: (file) => <Ago time={file.ModTime} /> },
];

const Folder = ({ id, path, parts }) => (
  <Loaded query={useQuery(v1`client/fs/ls/${id}?path=${path}`, never)} what="this directory">
    {(files) => (
      <Table
        label="Files"
        columns={COLUMNS}
        rows={files ?? []}
        order="Name"
        tall
        href={(file) => address(id, [...parts, file.Name])}
      />
    )}
  </Loaded>
);

function File({ id, path, size }) {
  const [answer, setAnswer] = useState({});
  useLinked(
    (abort) => {
      request(v1`client/fs/readat/${id}?path=${path}&offset=0&limit=${SHOWN_BYTES_MAX}`, { abort })
        .then((response) => response.text())
        .then(
          (data) => setAnswer({ data }),
          (error) => abort.aborted || setAnswer({ error }),
        );
    },
    [path],
  );
  return (
    <Loaded query={answer} what="this file">
      {(text) =>
        text.includes('\0') ? (
          <Empty>Binary file. Download it to see its content.</Empty>
        ) : (
          <>
            {size > SHOWN_BYTES_MAX && (
              <p class="dim">
                The first {bytes(SHOWN_BYTES_MAX)} of {bytes(size)}.
              </p>
            )}
            <pre class="text" tabIndex={0}>
              {text}
            </pre>
          </>
        )
      }
    </Loaded>
  );
}

export function Files({ alloc: { ID: id } }) {
  const [path] = useParam('path', '/');
  const [round, setRound] = useState(0);
  const parts = path.split('/').filter(Boolean);
  const stat = useQuery(v1`client/fs/stat/${id}?path=${path}`, never);
  const refresh = () => {
    stat.reload();
    setRound(round + 1);
  };
  return (
    <>
      <div class="row">
        <nav class="mono grow" aria-label="Path">
          <a href={address(id, [])}>root</a>
          {parts.map((part, at) => (
            <>
              {' '}
              / <a href={address(id, parts.slice(0, at + 1))}>{part}</a>
            </>
          ))}
        </nav>
        {stat.data?.IsDir === false && (
          <Action run={() => download(v1`client/fs/cat/${id}?path=${path}`, parts.at(-1))}>Download</Action>
        )}
        <button onClick={refresh}>Refresh</button>
      </div>
      <Loaded key={`${round} ${path}`} query={stat} what="the files">
        {({ IsDir, Size }) =>
          IsDir ? <Folder id={id} path={path} parts={parts} /> : <File id={id} path={path} size={Size} />
        }
      </Loaded>
    </>
  );
}
