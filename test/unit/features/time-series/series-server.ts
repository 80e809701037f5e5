import type { InProcessOptions } from '../../commands/in-process.ts';
import { BloomServer } from '../bloom/bloom-server.ts';

/** A server in this process, by default with four shards, so that most rules link two shards. */
export class SeriesServer extends BloomServer {
  constructor(options: InProcessOptions = {}) {
    super({ shards: 4, ...options });
  }

  /** Runs commands that must succeed, and returns the last reply. */
  must(...lines: string[]): unknown {
    let reply: unknown;
    for (const line of lines) {
      reply = this.call(line);
      if ([reply].flat().some((one) => typeof one === 'string' && /^-[A-Z]/.test(one)))
        throw new Error(`${line}: ${reply}`);
    }
    return reply;
  }

  /** Returns the reply of TS.RANGE as pairs of numbers. */
  samples(key: string, options = ''): number[][] {
    const rows = this.must(`TS.RANGE ${key} - + ${options}`.trim()) as [number, string][];
    return rows.map((row) => row.map(Number));
  }

  info(key: string): Record<string, unknown> {
    const fields = this.must(`TS.INFO ${key}`) as unknown[];
    return Object.fromEntries(fields.flatMap((name, i) => (i % 2 === 0 ? [[name, fields[i + 1]]] : [])));
  }

  /** Replays the journal records of `source` since the last call, shard after shard, as a restart does. */
  replay(source: SeriesServer): void {
    for (const { words } of source.records().sort((a, b) => a.shard - b.shard)) {
      const reply = this.run(...words.map((word) => Buffer.from(word, 'latin1')));
      if (reply.startsWith('-')) throw new Error(`${words.join(' ')}: ${reply}`);
    }
  }

  override liveBytes(): number {
    return this.access.spaces.reduce((sum, ks) => {
      while (ks.freeDropped(3));
      return sum + ks.arena.liveBytes();
    }, 0);
  }
}
