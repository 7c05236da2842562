// SPDX-License-Identifier: Apache-2.0
// The client of the exec WebSocket, for terminals and task actions.
import { base64, token } from './api.js';
import { inRegion } from './route.js';

const HEARTBEAT_MS = 10_000;
const CHUNK_BYTES = 16 << 10;

// Starts a session. `onOutput` receives bytes, and `onEnd` a message and the exit code, if there is one.
export function openExec(path, { onOpen, onOutput, onEnd }) {
  const protocols = ['drover.exec', ...(token.get() ? [`bearer.${token.get()}`] : [])];
  const socket = new WebSocket(location.origin.replace(/^http/, 'ws') + inRegion(path), protocols);
  const send = (frame) => socket.readyState === WebSocket.OPEN && socket.send(JSON.stringify(frame));
  const heartbeat = setInterval(() => send({}), HEARTBEAT_MS);
  const close = () => {
    clearInterval(heartbeat);
    socket.onclose = null;
    socket.close();
  };
  let failure =
    'Could not connect. The task must be running, and the token needs alloc-exec (and alloc-node-exec for raw_exec).';
  socket.onopen = () => {
    failure = 'The connection was lost.';
    onOpen();
  };
  socket.onmessage = ({ data }) => {
    const frame = JSON.parse(data);
    const output = frame.stdout?.data ?? frame.stderr?.data;
    if (output) onOutput(Uint8Array.from(atob(output), (char) => char.charCodeAt(0)));
    if (!frame.exited) return;
    const code = frame.result?.exit_code ?? 0;
    close();
    onEnd(`Finished with exit code ${code}.`, code);
  };
  socket.onclose = ({ reason }) => {
    close();
    onEnd(reason || failure);
  };
  const write = (text) => {
    const bytes = new TextEncoder().encode(text);
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
      send({ stdin: { data: base64(bytes.subarray(at, at + CHUNK_BYTES)) } });
  };
  return { send, write, close };
}
