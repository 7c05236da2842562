// SPDX-License-Identifier: Apache-2.0
// A development server: serves the web UI from src/, and proxies everything else to an agent.
// Usage, in build/PRESET/ui: node ../../../app/ui/dev.mjs [AGENT_URL] [PORT]
import fs from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import { pipeline } from 'node:stream';
import { bundle } from './bundle.mjs';

const [address = 'http://127.0.0.1:4646', listenPort = '4600'] = process.argv.slice(2);
const { hostname, port } = new URL(address);

let built = await bundle();
const rebuild = async () => (built = await bundle().catch(() => built)); // esbuild prints the errors
for (const folder of ['', 'data', 'pages', 'parts', 'styles'])
  fs.watch(new URL(`src/${folder}`, import.meta.url), rebuild);

const server = http.createServer((request, response) => {
  const { url: path, method, headers } = request;
  const asset = built.assets.find(([name]) => path === `/ui/${name}`);
  if (asset)
    return response.setHeader('Content-Type', path.endsWith('.css') ? 'text/css' : 'text/javascript').end(asset[1]);
  const upstream = http.request({ hostname, port, path, method, headers }, (reply) => {
    const policy = reply.headers['content-security-policy'];
    if (policy && path.startsWith('/ui/')) {
      response.writeHead(200, { 'Content-Type': 'text/html', 'Content-Security-Policy': policy });
      return response.end(built.index.replace('{nonce}', policy.match(/nonce-(\w+)/)?.[1]));
    }
    response.writeHead(reply.statusCode, reply.headers).flushHeaders();
    pipeline(reply, response, () => {});
  });
  response.on('close', () => upstream.destroy());
  request.pipe(upstream).on('error', () => response.destroy());
});

server.on('upgrade', (request, socket) => {
  const upstream = net.connect(port, hostname);
  const headers = Object.entries(request.headers).map(([name, value]) => `${name}: ${value}\r\n`);
  upstream.write(`GET ${request.url} HTTP/1.1\r\n${headers.join('')}\r\n`);
  pipeline(socket, upstream, socket, () => {});
});

server.listen(listenPort, '127.0.0.1', () => console.log(`http://127.0.0.1:${server.address().port}`));
