// SPDX-License-Identifier: Apache-2.0
// Bundles src/ and writes page_files.cpp, which defines what page.h declares. Run in a folder that has the packages
// of the lock file; it writes nowhere else.
import fs from 'node:fs';
import path from 'node:path';
import zlib from 'node:zlib';
import { bundle } from './bundle.mjs';

const { assets, index, icon, metafile } = await bundle();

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

fs.writeFileSync('licences.txt', licences()); // for the package and the archive

const pack = (bytes) => zlib.gzipSync(bytes, { level: 9 });
const files = [
  ['index.html', Buffer.from(index)],
  ['licences.txt', pack(licences())],
  ['icon.svg', pack(icon)],
  ...assets.map(([name, bytes]) => [name, pack(bytes)]),
];

const literal = (bytes) => Array.from(bytes, (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
fs.writeFileSync(
  'page_files.cpp',
  `// Written by app/ui/build.mjs.
#include "ui/page.h"

std::span<const drover::api::PageFile> drover::ui::page_files() {
    static constexpr api::PageFile kFiles[] = {
${files.map(([name, bytes]) => `        {"${name}", {"${literal(bytes)}", ${bytes.length}}},`).join('\n')}
    };
    return kFiles;
}
`,
);
