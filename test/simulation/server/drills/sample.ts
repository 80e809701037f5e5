/** Keys of several types and sizes, which a drill moves between servers. */
import { THRESHOLDS } from '../../../../src/thresholds.ts';
import type { Server } from '../server.ts';
import type { Bench } from './bench.ts';
import type { Command } from './wire.ts';

/** Returns a text without a short period, so that a misplaced part shows. */
export const filler = (bytes: number): string =>
  Array.from({ length: Math.ceil(bytes / 8) }, (_, i) => String(i * 7919).padStart(8, '.'))
    .join('')
    .slice(0, bytes);

/** The values whose names begin with `long` are too long to be copied in one step. */
function kindsOf(): Record<string, { writes: (key: string) => Command[]; reads: string[] }> {
  const longBytes = THRESHOLDS.latchedCopyBytes + 1000;
  const elements = Array.from({ length: 12 }, (_, i) => i + filler(longBytes / 10));
  return {
    string: { writes: (key) => [`SET ${key} text`], reads: ['GET %', 'TTL %'] },
    expiring: { writes: (key) => [`SET ${key} 1 EX 5000`], reads: ['GET %', 'EXPIRE % 6000 XX', 'EXPIRE % 5000 LT'] },
    fields: {
      writes: (key) => [`HSET ${key} a 1 b 2`, `HEXPIREAT ${key} 4000000000 FIELDS 1 a`],
      reads: ['HMGET % a b', 'HEXPIRETIME % FIELDS 2 a b'],
    },
    stream: {
      writes: (key) => [`XADD ${key} 1-1 a b`, `XGROUP CREATE ${key} g 0`],
      reads: ['XRANGE % - +', 'XPENDING % g'],
    },
    longString: { writes: (key) => [['SET', key, filler(longBytes)]], reads: ['GET %', 'TTL %'] },
    longList: { writes: (key) => [['RPUSH', key, ...elements]], reads: ['LRANGE % 0 -1', 'TTL %'] },
  };
}

export class Sample {
  readonly keys: string[];
  private readonly bench: Bench;
  private readonly kinds = Object.entries(kindsOf());
  private replies = '';

  /** The keys take the hash tags in turn. */
  constructor(bench: Bench, ...tags: string[]) {
    this.bench = bench;
    this.keys = this.kinds.map(([name], i) => `${name}{${tags[i % tags.length]}}`);
  }

  /** Writes the keys to a server that lacks them. */
  async write(server: Server): Promise<void> {
    const writes = this.kinds.flatMap(([, kind], i) => kind.writes(this.keys[i]));
    await this.bench.expect(server, ...writes.map((command) => [command, /^(OK|[1-9]|\[ 1 ])/] as const));
    this.replies = await this.read(server);
  }

  /** Checks that a server has the keys as they were written. */
  async isAt(server: Server): Promise<void> {
    const replies = await this.read(server);
    this.bench.require(
      replies === this.replies,
      `${server.name} has other values: ${replies.replace(/[\d.]{40,}/g, '…')}`,
    );
  }

  private async read(server: Server): Promise<string> {
    const wire = this.bench.at(server);
    const reads = this.kinds.flatMap(([, kind], i) => kind.reads.map((read) => read.replace('%', this.keys[i])));
    wire.send(...reads);
    let replies = '';
    for (const read of reads) replies += await wire.frame(`the reply to ${read}`);
    return replies;
  }
}
