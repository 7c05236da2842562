// SPDX-License-Identifier: Apache-2.0
// Bundles src/ in memory, with the packages that are installed in the current directory.
import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

const source = path.join(path.dirname(fileURLToPath(import.meta.url)), 'src');
const esbuild = createRequire(path.resolve('package.json'))('esbuild');

export async function bundle() {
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
  // The main style sheet already includes the styles of lazily loaded components.
  const [script, { cssBundle }] = Object.entries(metafile.outputs).find(([, o]) => o.entryPoint?.endsWith('main.jsx'));
  const assets = outputFiles
    .filter((file) => !file.path.endsWith('.css') || file.path.endsWith(cssBundle))
    .map((file) => [path.relative('.', file.path), file.contents]);
  const index = fs
    .readFileSync(path.join(source, 'index.html'), 'utf8')
    .replace('{script}', `/ui/${script}`)
    .replace('{style}', `/ui/${cssBundle}`);
  return { assets, index, icon: fs.readFileSync(path.join(source, 'icon.svg')), metafile };
}
