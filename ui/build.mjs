// SPDX-License-Identifier: Apache-2.0
// Bundles src/ and writes page_files.cpp, which defines what page.h declares. Run in a folder that has the packages
// of the lock file; it writes nowhere else.
import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import zlib from 'node:zlib';

const source = path.join(path.dirname(fileURLToPath(import.meta.url)), 'src');
const esbuild = createRequire(path.resolve('package.json'))('esbuild');

const { outputFiles, metafile } = await esbuild.build({
  entryPoints: [path.join(source, 'main.jsx')],
  nodePaths: [path.resolve('node_modules')],
  outdir: 'assets',
  entryNames: '[name]-[hash]',
  bundle: true,
  splitting: true,
  minify: true,
  format: 'esm',
  target: 'es2022',
  jsx: 'automatic',
  jsxImportSource: 'preact',
  define: { 'process.env.NODE_ENV': '"production"' },
  legalComments: 'none', // they are in licences.txt, in full
  metafile: true,
  write: false,
  logLevel: 'warning',
});

// Collects the licence of every bundled package. A missing licence file fails the build.
function licences() {
  const folders = Object.keys(metafile.inputs).map((input) => input.match(/^.*node_modules\/(@[^/]+\/)?[^/]+/)?.[0]);
  const parts = [...new Set(folders.filter(Boolean))].sort().map((folder) => {
    const { name, version, license } = JSON.parse(fs.readFileSync(path.join(folder, 'package.json')));
    const file = fs.readdirSync(folder).find((entry) => /^licen[cs]e/i.test(entry));
    if (!file) throw new Error(`${name} has no licence file`);
    return `== ${name} ${version} (${license})\n\n${fs.readFileSync(path.join(folder, file), 'utf8').trim()}\n`;
  });
  return ["drover's page is under the Apache License 2.0. It contains these packages.\n", ...parts].join('\n');
}

// The main style sheet already includes the styles of lazily loaded components.
const [script, { cssBundle }] = Object.entries(metafile.outputs).find(([, o]) => o.entryPoint?.endsWith('main.jsx'));
const assets = outputFiles.filter((file) => !file.path.endsWith('.css') || file.path.endsWith(cssBundle));

function index() {
  return fs
    .readFileSync(path.join(source, 'index.html'), 'utf8')
    .replace('{script}', `/ui/${script}`)
    .replace('{style}', `/ui/${cssBundle}`);
}

fs.writeFileSync('licences.txt', licences()); // for the package and the archive

const pack = (bytes) => zlib.gzipSync(bytes, { level: 9 });
const files = [
  ['index.html', Buffer.from(index())],
  ['licences.txt', pack(licences())],
  ['icon.svg', pack(fs.readFileSync(path.join(source, 'icon.svg')))],
  ...assets.map((file) => [path.relative('.', file.path), pack(file.contents)]),
];

const literal = (bytes) => Array.from(bytes, (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
fs.writeFileSync(
  'page_files.cpp',
  `// Written by ui/build.mjs.
#include "ui/page.h"

std::span<const drover::api::PageFile> drover::ui::page_files() {
    static constexpr api::PageFile kFiles[] = {
${files.map(([name, bytes]) => `        {"${name}", {"${literal(bytes)}", ${bytes.length}}},`).join('\n')}
    };
    return kFiles;
}
`,
);
