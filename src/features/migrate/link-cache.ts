/** Caches one worker's idle connections to MIGRATE targets. A running MIGRATE uses its connection exclusively. */
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Timer } from '../../env/host.ts';
import { RespLink, RespLinkError } from '../../server/net/outgoing/resp-link.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { DIALECTS, type Dialect, dialectOfInfo, OWN_DIALECT } from '../../storage/keyspace/rdb/dialects.ts';
import type { KeyMoveRequest } from './key-move.ts';

const MAX_IDLE_LINKS = 64;
const IDLE_MS = 10_000;

/**
 * Returns the cache key of a connection. It includes the credentials, so that a client without the password cannot
 * reuse a connection that another client authenticated.
 */
const nameOf = ({ host, port, credentials }: KeyMoveRequest): string => JSON.stringify([host, port, credentials]);

/**
 * Keeps one idle connection per address and credentials, for ten seconds. Every link returned by `open` must be passed
 * to `release`.
 */
export class LinkCache {
  private readonly worker: WorkerThread;
  private readonly idle = new Map<string, { link: RespLink; timer: Timer }>();
  private readonly busy = new Set<RespLink>();
  private readonly dialects = new WeakMap<RespLink, Dialect>();

  constructor(worker: WorkerThread) {
    this.worker = worker;
    worker.host.atExit(() => {
      for (const name of this.idle.keys()) this.takeIdle(name)!.close();
      for (const link of this.busy) link.close();
    });
  }

  /**
   * Returns a link on which AUTH and SELECT have just succeeded, or the target's error line. Sending them every time
   * ensures that no key goes to the wrong database or into a dead connection. Rejects with RespLinkError.
   */
  async open(order: KeyMoveRequest): Promise<RespLink | string> {
    const { host, port, db, credentials, timeoutMs } = order;
    const cached = this.takeIdle(nameOf(order));
    const link = cached ?? new RespLink(this.worker, host, port, timeoutMs);
    link.timeoutMs = timeoutMs;
    this.busy.add(link);
    try {
      const auth = credentials.length === 0 ? [] : [['AUTH', ...credentials]];
      const refusal = (await link.pipeline([...auth, ['SELECT', db]])).find((line) => line !== '+OK');
      if (refusal === undefined) return link;
      this.busy.delete(link);
      link.close();
      return refusal;
    } catch (error) {
      this.busy.delete(link);
      if (cached !== null && error instanceof RespLinkError && !error.isTimeout) return this.open(order);
      throw error;
    }
  }

  /**
   * Returns the dialect of a link's target, queried with INFO once per link. If the target rejects INFO, Skein's own
   * dialect is assumed, so the target either restores a value completely or rejects it. Rejects with RespLinkError.
   */
  async dialectOf(link: RespLink): Promise<Dialect> {
    if (!this.dialects.has(link)) {
      const reply = await link.callForText('INFO', 'server');
      this.dialects.set(link, reply.startsWith('$') ? DIALECTS[dialectOfInfo(reply)] : OWN_DIALECT);
    }
    return this.dialects.get(link)!;
  }

  release(order: KeyMoveRequest, link: RespLink): void {
    const { idle, worker } = this;
    const name = nameOf(order);
    this.busy.delete(link);
    if (link.error !== null || idle.has(name) || idle.size === MAX_IDLE_LINKS) return link.close();
    const timer = worker.host.after(IDLE_MS, () => this.takeIdle(name)!.close());
    timer.unref();
    idle.set(name, { link, timer });
    worker.counters[COUNTER.cachedLinks] = idle.size;
  }

  private takeIdle(name: string): RespLink | null {
    const found = this.idle.get(name);
    found?.timer.close();
    this.idle.delete(name);
    this.worker.counters[COUNTER.cachedLinks] = this.idle.size;
    return found?.link ?? null;
  }
}
