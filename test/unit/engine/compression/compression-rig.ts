/** An in-process server with string-compression, whose background work runs on demand. */
import { ActiveDefrag } from '../../../../src/engine/dispatch/maintenance/active-defrag.ts';
import { BackgroundConversion } from '../../../../src/engine/dispatch/maintenance/background-conversion.ts';
import { record } from '../../../support/record-kinds.ts';
import { InProcess, WITH_DEBUG } from '../../commands/in-process.ts';

export class CompressionRig extends InProcess {
  private readonly conversion: BackgroundConversion;
  private tickMs = 0;

  constructor(settings: Record<string, string> = {}) {
    super({ shards: 2, journalled: false, settings: { ...WITH_DEBUG, 'string-compression': 'yes', ...settings } });
    const common = { access: this.access, owns: () => true, uptimeMs: () => (this.tickMs += 0.1) };
    const counters = this.server.ownCounters;
    this.conversion = new BackgroundConversion({
      ...common,
      defrag: new ActiveDefrag({ ...common, settings: this.settings, counters, isLoading: () => false }),
      memory: this.parts().executor.memory,
      syncUsers: () => this.server.users.sync(),
      syncRules: () => this.evictor.followRules(false),
    });
  }

  /** Stores `count` records of a kind under `prefix` and their number. */
  fill(prefix: string, kind: number, count = 300): void {
    for (let n = 0; n < count; n++) this.run('SET', `${prefix}${n}`, record(kind, n));
  }

  /** Frees the garbage, and runs the background work until none is left. */
  settle(): void {
    // A change of the settings takes effect with the next command.
    this.run('PING');
    for (let round = 0; round < 3; round++) {
      while (!this.server.cleanup.isDone) this.server.cleanup.work();
      for (const ks of this.access.spaces) {
        this.access.latches[ks.shard].acquireSpin();
        while (ks.freeDropped(1000) || this.access.versions[ks.shard].blocks.collect(1000));
        this.access.latches[ks.shard].release();
      }
      this.tickMs += 100_000;
      while (this.conversion.tick());
    }
  }

  /** Runs the background work once, after a long pause. Returns true if a pass has advanced. */
  resume(): boolean {
    this.tickMs += 100_000;
    return this.conversion.tick();
  }

  info(field: string): string {
    return new RegExp(`\n${field}:(.*)\r`).exec(this.run('INFO', 'memory'))![1];
  }

  /** Returns the bytes by which storing `value` raises the size of the compressed strings. */
  costOf(key: string, value: string): number {
    this.run('DEL', key);
    const before = Number(this.info('compressed_strings_bytes'));
    this.run('SET', key, value);
    return Number(this.info('compressed_strings_bytes')) - before || value.length;
  }

  /** Returns true if the memory of the dictionaries contains `text`. */
  hasSampled(text: string): boolean {
    const { slots } = this.shared.dictionaries;
    return Buffer.from(slots, 0, slots.byteLength).includes(text);
  }
}
