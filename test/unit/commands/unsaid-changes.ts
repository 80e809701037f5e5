/**
 * Detects handlers that change data without calling `CommandContext.signalModified`, so that the change would not be
 * journalled. Only the first MAX_COMMANDS commands of each server are checked, and only while the server stores little
 * data, which covers the tests of individual commands.
 */

import type { Command } from '../../../src/engine/api/command.ts';
import type { OperationContext } from '../../../src/engine/api/operation-context.ts';
import { COUNTER } from '../../../src/engine/stats/server-counters.ts';
import type { Args } from '../../../src/resp/args.ts';
import { payloadOf } from '../../../src/storage/keyspace/rdb/rdb-payload.ts';

const MAX_COMMANDS = 200;
const MAX_BYTES = 20_000;
/** These update the seen time of a consumer, which is not journalled, as in Redis. */
const ASK_FOR_ENTRIES: ReadonlySet<string> = new Set(['xreadgroup', 'xclaim', 'xautoclaim']);

export class UnsaidChanges {
  private readonly ctx: OperationContext;
  private commands = 0;
  private before: string | null = null;
  private expired = 0;

  constructor(ctx: OperationContext) {
    this.ctx = ctx;
  }

  beforeCommand(): void {
    const isChecked =
      this.commands++ < MAX_COMMANDS && !this.ctx.spaces.some(({ arena }) => arena.liveBytes() > MAX_BYTES);
    this.expired = this.countExpired();
    this.before = isChecked ? this.state() : null;
  }

  afterCommand(command: Command, args: Args): void {
    const { ctx, before } = this;
    if (before === null || command.run === null || !command.isWrite || ctx.dirty > 0 || ctx.hasExplicitEffects) return;
    // Skip the check if the context has since run the command of a blocked client.
    if (ctx.args !== args) return;
    // Expired keys and fields are journalled by expired-keys.ts.
    if (this.countExpired() !== this.expired) return;
    if (ASK_FOR_ENTRIES.has(command.fullName)) return;
    if (this.state() !== before)
      throw new Error(`${command.fullName} changed something without CommandContext.signalModified`);
  }

  private countExpired(): number {
    return this.ctx.counters[COUNTER.expiredKeys] + this.ctx.counters[COUNTER.expiredFields];
  }

  /** Serializes every key with its expiry time and value. */
  private state(): string {
    const entries: string[] = [];
    for (const ks of this.ctx.spaces) {
      for (let db = 0; db < ks.databases; db++) {
        let cursor = 0;
        do {
          cursor = ks.scan(db, cursor, (h) => {
            const { buf, pos } = payloadOf(ks, h, false);
            ks.key(h);
            const key = ks.kBuf.toString('latin1', ks.kStart, ks.kEnd);
            entries.push(`${db} ${key} ${ks.expiryOf(h)} ${buf.toString('latin1', 0, pos)}`);
          });
        } while (cursor !== 0);
      }
    }
    return entries.sort().join('\n');
  }
}
