/** Touches memory before the workers need it, on the acceptor: one huge page per event loop iteration. */
import { PagePrefaulter } from '../../../native-free-shm/page-prefaulter.ts';
import type { Host } from '../../env/host.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import type { SharedMemory } from '../../storage/shard/shared-memory.ts';

/** Touches pages of the shards' arenas and snapshot stores ahead of their use, which spares the workers the page faults. */
export class MemoryPrefaulter {
  private readonly arenas: readonly PagePrefaulter[];
  private readonly host: Host;
  private scheduled = false;

  constructor(shared: SharedMemory, access: ShardAccess, host: Host) {
    this.host = host;
    const { spaces, snapshots } = access;
    const data = shared.shards.map(({ arena }, shard) => new PagePrefaulter(arena, spaces[shard].arena.i32));
    const stores = shared.shards.map(
      ({ snapshot }, shard) => new PagePrefaulter(snapshot.store, snapshots[shard].store.i32),
    );
    this.arenas = [...data, ...stores];
    // Prepare memory for the first keys as well.
    for (const arena of data) arena.prepare(0);
  }

  /** Plans which pages to touch next. Called a few times a second. */
  tick(): void {
    for (const arena of this.arenas) arena.plan();
    this.schedule();
  }

  private schedule(): void {
    if (this.scheduled || !this.arenas.some((arena) => arena.wanted)) return;
    this.scheduled = true;
    this.host.soon(this.touch);
  }

  private readonly touch = (): void => {
    this.scheduled = false;
    this.arenas.find((arena) => arena.wanted)?.step();
    this.schedule();
  };
}
