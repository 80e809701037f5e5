/** Sends commands on keys to the nodes that serve them: one server, or the masters of a cluster, or Raft leaders. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Reply } from '../../resp/reply-decoder.ts';
import { slotOf } from '../../storage/keyspace/slot.ts';
import { addressText, type NodeAddress, parseAddress, parseNodeLines } from '../cli/cluster-nodes.ts';
import type { Endpoint } from '../migrate/migrate-options.ts';
import { Peer, type Words } from '../migrate/peer.ts';
import { BackupError } from '../transfer/sync-link.ts';

const REDIRECTION = /^(MOVED|ASK) (\d+) (.*)$/;
/** A command that is refused like this has had no effect, and may succeed after an election or a slot migration. */
const PASSING_REFUSAL = /^(TRYAGAIN|CLUSTERDOWN) /;
const RETRY_MS = 200;
const MAX_ATTEMPTS = 150;

/** A reply, and the node that has sent it. */
export interface Answer {
  readonly peer: Peer;
  readonly reply: Reply;
}

/** Create it with `open`. Its methods throw MigrateError. */
export class KeyRouter {
  private readonly first: Peer;
  /** The connections by address. */
  private readonly nodes = new Map<string, Peer>();
  /** The node of each slot. Any other slot is tried at `first`. */
  private readonly owners = new Map<number, Peer>();

  private constructor(first: Peer) {
    this.first = first;
    this.nodes.set(addressText(first.endpoint), first);
  }

  /** Throws BackupError if the target is a replica. */
  static async open(target: Endpoint): Promise<KeyRouter> {
    const router = new KeyRouter(await Peer.open('target', target, [target.password]));
    await router.findMasters().catch((error) => {
      router.close();
      throw error;
    });
    return router;
  }

  private async findMasters(): Promise<void> {
    const { first } = this;
    const { facts } = first;
    if (first.isRaft) return;
    if (facts.get('cluster_enabled') !== '1') {
      if (facts.get('role') === 'master') return;
      const master = `${facts.get('master_host')}:${facts.get('master_port')}`;
      throw new BackupError(`The target is a replica. Restore into its master, ${master}.`);
    }
    for (const node of parseNodeLines((await first.ask('CLUSTER', 'NODES')).text)) {
      // The slots of a failed master are asked of `first`, so that keys in other slots can be restored.
      if (node.ranges.length === 0 || node.flags.includes('myself') || node.flags.includes('fail')) continue;
      const peer = await this.connect(node, first);
      for (const [from, to] of node.ranges) for (let slot = from; slot <= to; slot++) this.owners.set(slot, peer);
    }
  }

  /** A node that does not know its own address names none, and means the host of `namer`. */
  private async connect({ host, port }: NodeAddress, namer: Peer): Promise<Peer> {
    const endpoint = { ...namer.endpoint, host: host || namer.endpoint.host, port };
    const name = addressText(endpoint);
    if (!this.nodes.has(name)) this.nodes.set(name, await namer.openSecondConnection(endpoint));
    return this.nodes.get(name)!;
  }

  close(): void {
    for (const peer of this.nodes.values()) peer.close();
  }

  /**
   * Runs a command for each of the distinct `keys` of a database, and follows redirections. `commandAt` returns the
   * command for the key with an index. `answered` gets its final reply, which may be an error.
   */
  async run(
    db: number,
    keys: readonly string[],
    commandAt: (index: number, peer: Peer) => Words,
    answered: (index: number, answer: Answer) => void,
  ): Promise<void> {
    const slots = keys.map((key) => slotOf(Buffer.from(key, 'latin1'), 0, key.length));
    /** The unanswered keys, each with the node to which an ASK has sent it. */
    let left = new Map<number, Peer | null>(keys.map((_, index) => [index, null]));
    for (let attempt = 1; left.size > 0; attempt++) {
      if (attempt > 2) await pause(RETRY_MS);
      const groups = new Map<Peer, number[]>();
      for (const [index, asked] of left) {
        const peer = asked ?? this.owners.get(slots[index]) ?? this.first;
        if (!groups.has(peer)) groups.set(peer, []);
        groups.get(peer)!.push(index);
      }
      const next = new Map<number, Peer | null>();
      for (const [peer, indexes] of groups) {
        await peer.select(db);
        const commands = indexes.flatMap((i) => [...(left.get(i) ? [['ASKING']] : []), commandAt(i, peer)]);
        const replies = (await peer.tryAll(commands)).filter((_, at) => commands[at][0] !== 'ASKING');
        for (const [at, reply] of replies.entries()) {
          const error = reply.kind === 'error' && attempt < MAX_ATTEMPTS ? reply.text : '';
          const [, kind, slot, name = ''] = REDIRECTION.exec(error) ?? [];
          const address = parseAddress(name);
          if (address === null && !PASSING_REFUSAL.test(error)) answered(indexes[at], { peer, reply });
          else next.set(indexes[at], kind === 'ASK' ? await this.connect(address!, peer) : null);
          if (kind === 'MOVED' && address !== null) this.owners.set(Number(slot), await this.connect(address, peer));
        }
      }
      left = next;
    }
  }
}
