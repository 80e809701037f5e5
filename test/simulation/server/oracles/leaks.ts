/** With all clients gone, a server must hold nothing that it took for them, and after FLUSHALL no memory either. */
import { basename, dirname } from 'node:path/posix';
import { isLatchFree } from '../../../../native-free-shm/sync/latch.ts';
import { INTEREST, SHARD } from '../../../../src/storage/shard/shared-memory.ts';
import type { Run } from '../run.ts';
import { PORT, type Server } from '../server.ts';
import { findRaftLeftover } from './raft-state.ts';

/** What the tables of an empty shard may keep. */
const EMPTY_SHARD_BYTES = 1024;
/** The peers of a server, each with a few connections. */
const MAX_SOCKETS_PER_PEER = 8;
/** One for synchronous calls, one that `db.async` shares, and four idle ones. */
const LIBRARY_CONNECTIONS = 6;

/** Returns the memory that a server without keys still uses, or null. */
export function findUsedMemory(server: Server): string | null {
  const used = server.life.acceptor!.access.spaces.map(({ arena }) => arena.liveBytes());
  const shard = used.findIndex((bytes) => bytes > EMPTY_SHARD_BYTES);
  return shard < 0 ? null : `shard ${shard} uses ${used[shard]} bytes`;
}

/** Returns something that a server without clients still holds, or null. */
export async function findLeak(run: Run, server: Server): Promise<string | null> {
  const { access } = server.life.acceptor!;
  for (const [shard, { i32 }] of access.headers.entries()) {
    const interest = i32[SHARD.interest] & ~INTEREST.tracking;
    if (!isLatchFree(i32, SHARD.latch)) return `the latch of shard ${shard} is not free`;
    if (interest !== 0) return `shard ${shard} has waiters, watches or key locks (${interest})`;
  }
  const { disk, process } = server.machine;
  const files = disk.files();
  const temporary = files.find(([path]) => /\/temp-/.test(path));
  if (temporary !== undefined && server.lives.length === 1 && !server.life.hadSystemError)
    return `${temporary[0]} is left`;
  const open = [...process!.descriptors.values()];
  if (open.some((file) => file.links === 0 || file.descriptors > 1))
    return `a removed file is open, or a file is open twice`;
  const sockets = run.network.endpointsOf(server.ip).filter(({ peer }) => !peer.isForgotten);
  if (sockets.length > MAX_SOCKETS_PER_PEER * (run.servers.length - 1)) return `${sockets.length} sockets are open`;
  const leftover = findRaftLeftover(run, server, PORT);
  if (leftover !== null) return leftover;
  const info = await run.info(server, 'clients');
  // The operator has a connection, and the library has a pool of them.
  const own = 1 + (run.plan.features.includes('library') ? LIBRARY_CONNECTIONS : 0);
  if (Number(info['connected_clients']) > own + MAX_SOCKETS_PER_PEER * (run.servers.length - 1))
    return `connected_clients is ${info['connected_clients']}:\n${await run.call(server, 'CLIENT', 'LIST')}`;
  const held = ['blocked_clients', 'watching_clients', 'pubsub_clients', 'tracking_clients'].find(
    (name) => Number(info[name]) > 0,
  );
  return held === undefined ? findUncountedBytes(run, server) : `${held} is ${info[held]}`;
}

/** The AOF's reported size decides when it is rewritten, so a file that the size omits would stay forever. */
async function findUncountedBytes(run: Run, server: Server): Promise<string | null> {
  const reported = (await run.info(server, 'persistence'))['aof_current_size'];
  if (reported === undefined || server.settings['raft-peers'] !== undefined) return null;
  const files = server.machine.disk.files();
  // The files that were imported from Redis stay beside the directories of the shards.
  const manifests = files.filter(([path]) => /\/shard-\d+\/.*\.manifest$/.test(path));
  const isListed = (path: string): boolean =>
    manifests.some(
      ([own, { content }]) =>
        dirname(own) === dirname(path) && Buffer.from(content.view()).includes(`file ${basename(path)} `),
    );
  const bytes = files.reduce((sum, [path, { content }]) => sum + (isListed(path) ? content.view().length : 0), 0);
  return bytes === Number(reported) ? null : `aof_current_size is ${reported}, but the files have ${bytes} bytes`;
}
