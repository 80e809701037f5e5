/**
 * Allocates ports for test servers. A port must stay free while its server starts or restarts, and clients of a stopped
 * server must not reach the server of another test. Ephemeral ports guarantee neither, because any process may get them
 * next.
 *
 * So the ports lie below the ephemeral range, in blocks. A process owns a block while it listens on the block's first
 * port.
 */
import net from 'node:net';

const FIRST_PORT = 12_000;
const BLOCK_PORTS = 50;
const BLOCKS = 100;
/** After a process has used all ports of this many blocks, it wraps around to its first port. */
const MAX_OWN_BLOCKS = 4;

/** Returns null if the port is in use. */
function listen(port: number): Promise<net.Server | null> {
  const server = net.createServer((socket) => socket.destroy());
  return new Promise((resolve) =>
    server.on('error', () => resolve(null)).listen(port, '127.0.0.1', () => resolve(server)),
  );
}

/** Claims an unowned block of ports for the lifetime of this process, and returns the block's first port. */
async function claimBlock(): Promise<number> {
  for (let i = 0; i < BLOCKS; i++) {
    const first = FIRST_PORT + ((process.pid + i) % BLOCKS) * BLOCK_PORTS;
    const claim = await listen(first);
    if (claim === null) continue;
    claim.unref();
    return first;
  }
  throw new Error('all blocks of ports are taken');
}

const ownBlocks: Promise<number>[] = [];
let tried = 0;

/** Returns a port that is not in use, and that is not handed out to any other test process. */
export async function freePort(): Promise<number> {
  for (let i = 0; i < MAX_OWN_BLOCKS * BLOCK_PORTS; i++) {
    const place = tried++;
    const block = Math.floor(place / BLOCK_PORTS) % MAX_OWN_BLOCKS;
    const port = (await (ownBlocks[block] ??= claimBlock())) + (place % BLOCK_PORTS);
    const probe = await listen(port);
    if (probe === null) continue;
    await new Promise((resolve) => probe.close(resolve));
    return port;
  }
  throw new Error('all ports of this process are taken');
}

/** Returns the first of `count` consecutive free ports. */
export async function freePorts(count: number): Promise<number> {
  let first = await freePort();
  for (let last = first, i = 0; i < MAX_OWN_BLOCKS * BLOCK_PORTS; i++) {
    if (last - first + 1 === count) return first;
    const port = await freePort();
    if (port !== last + 1) first = port;
    last = port;
  }
  throw new Error(`this process has no ${count} free ports in a row`);
}
