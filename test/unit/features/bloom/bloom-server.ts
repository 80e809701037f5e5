import { expect } from 'vitest';
import { damagedPayloads } from '../../../support/module-payloads.ts';
import { decodeReply, ReplyError } from '../../../support/reply-reader.ts';
import { InProcess, type InProcessOptions, WITH_DEBUG } from '../../commands/in-process.ts';

/** A server in this process with one shard. */
export class BloomServer extends InProcess {
  constructor(options: InProcessOptions = {}) {
    super({ shards: 1, ...options, settings: { ...WITH_DEBUG, ...options.settings } });
  }

  /**
   * Runs the command in `line` (split at spaces) followed by the arguments `more`. An error reply is returned as a
   * string that begins with `-`.
   */
  call(line: string, ...more: (string | Buffer)[]): unknown {
    const shown = (reply: unknown): unknown =>
      reply instanceof ReplyError ? `-${reply.message}` : Array.isArray(reply) ? reply.map(shown) : reply;
    return shown(decodeReply(Buffer.from(this.run(...line.split(' '), ...more), 'latin1')));
  }

  dump(key: string): Buffer {
    return Buffer.from(this.call(`DUMP ${key}`) as string, 'latin1');
  }

  /** Completes all deferred freeing, and returns the bytes that are still allocated. */
  liveBytes(): number {
    const [ks] = this.access.spaces;
    while (ks.freeDropped(3));
    return ks.arena.liveBytes();
  }
}

export const items = (count: number, prefix = 'item'): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}:${i}`);
export const ones = (replies: unknown): number => (replies as number[]).filter((reply) => reply === 1).length;

/**
 * Restores corrupted variants of `body`. Asserts that each is either rejected or yields a working filter, and that no
 * memory leaks.
 */
export function restoreDamaged(server: BloomServer, body: Buffer): void {
  const before = server.liveBytes();
  const outcomes = new Set<unknown>();
  for (const payload of damagedPayloads(body, [0, 1, 5, 63, 0x7f, 0x80, 0x81, 0xc3])) {
    const reply = server.call('RESTORE g 0', payload) as string;
    outcomes.add(reply.slice(0, 4));
    if (reply === 'OK') {
      const taken = (server.call('BF.MADD g', ...items(20)) as unknown[]).filter((one) => typeof one === 'number');
      expect(ones(server.call('BF.MEXISTS g a', ...items(taken.length)))).toBeGreaterThanOrEqual(taken.length);
      expect(server.call('RESTORE g 0', server.dump('g'), 'REPLACE')).toBe('OK');
    }
    server.call('DEL g');
    expect(server.liveBytes()).toBe(before);
  }
  expect(outcomes).toEqual(new Set(['OK', '-ERR']));
}
