/** The data commands' view of the settings: `ctx.settings`. */

import type { SettingsStore } from '../../config/settings-store.ts';
import { INDEX, type SettingName } from '../../config/settings-table.ts';
import { EVENT_CLASS } from '../../storage/keyspace/key-events.ts';
import type { KeyUsage } from '../../storage/keyspace/key-usage.ts';
import type { StringCompressor } from '../../storage/types/compression/string-compressor.ts';
import type { SizeLimits } from '../../storage/types/size-limits.ts';
import { eventBitsOf } from '../pubsub/key-event-records.ts';
import { readKeyUsage } from './key-usage-setting.ts';

const MIN_REPLY_LIMIT = 2 ** 30;

/** The objects through which the keyspaces of a thread read settings. */
interface KeyspaceSettings {
  readonly limits: SizeLimits;
  readonly usage: KeyUsage;
  /** Omitted by a thread that only reads. */
  readonly compressor?: StringCompressor;
}

/**
 * Each thread that runs commands creates one instance, which all its command contexts share.
 *
 * `number`, `flag` and `text` return the current value of any setting, which another thread may change between two
 * calls. The fields cache values for the hot path. They are updated when the thread calls `SettingsStore.refresh`.
 */
export class CommandSettings {
  /** proto-max-bulk-len. Handlers use `CommandContext.maxBulkBytes`, which exempts records. */
  maxBulkBytes = 0;
  /** The maximum size of one reply to a normal client that has no unsent output. */
  maxReplyBytes = 0;
  /** notify-keyspace-events, as parsed by `eventBitsOf`. */
  eventBits = 0;
  /** True if notify-keyspace-events contains the letter o or c (overwrites.ts). */
  signalsOverwrites = false;
  /** True if notify-keyspace-events contains the letter m. */
  signalsMisses = false;
  private readonly store: SettingsStore;

  /** Subscribes to `store` permanently, and keeps both the fields and `keyspaces` up to date. */
  constructor(store: SettingsStore, keyspaces: KeyspaceSettings) {
    this.store = store;
    store.onChange(() => this.update(keyspaces));
  }

  /** Returns an integer, a size in bytes, or the index of a choice. */
  number(name: SettingName): number {
    return this.store.number(name);
  }

  /** Returns the value of a yes/no setting. */
  flag(name: SettingName): boolean {
    return this.store.flag(name);
  }

  /** Returns a string setting as a byte string (latin1), or the selected word of a choice. */
  text(name: SettingName): string {
    return this.store.text(name);
  }

  private update({ limits, usage, compressor }: KeyspaceSettings): void {
    const { store } = this;
    readSizeLimits(store, limits);
    readKeyUsage(store, usage);
    compressor?.follow(store.flag('string-compression'));
    this.maxBulkBytes = store.number('proto-max-bulk-len');
    // The first number of this setting is the hard limit of normal clients. 0 means no limit.
    const hardBytes = store.values[INDEX['client-output-buffer-limit']] || Number.POSITIVE_INFINITY;
    this.maxReplyBytes = Math.min(hardBytes, replyLimitFor(this.maxBulkBytes));
    this.eventBits = eventBitsOf(store.text('notify-keyspace-events'));
    this.signalsMisses = (this.eventBits & EVENT_CLASS.miss) !== 0;
    this.signalsOverwrites = (this.eventBits & (EVENT_CLASS.overwritten | EVENT_CLASS.typeChanged)) !== 0;
  }
}

/** Returns the limit for one reply, in bytes, that applies even without client-output-buffer-limit. */
export function replyLimitFor(maxBulkBytes: number): number {
  return Math.max(MIN_REPLY_LIMIT, 2 * maxBulkBytes);
}

function readSizeLimits(settings: SettingsStore, limits: SizeLimits): void {
  limits.hashMaxListpackEntries = settings.number('hash-max-listpack-entries');
  limits.hashMaxListpackValue = settings.number('hash-max-listpack-value');
  limits.listMaxListpackSize = settings.number('list-max-listpack-size');
  limits.listCompressDepth = settings.number('list-compress-depth');
  limits.setMaxIntsetEntries = settings.number('set-max-intset-entries');
  limits.setMaxListpackEntries = settings.number('set-max-listpack-entries');
  limits.setMaxListpackValue = settings.number('set-max-listpack-value');
  limits.sortedSetMaxListpackEntries = settings.number('zset-max-listpack-entries');
  limits.sortedSetMaxListpackValue = settings.number('zset-max-listpack-value');
  limits.hllSparseMaxBytes = settings.number('hll-sparse-max-bytes');
  limits.streamNodeMaxBytes = settings.number('stream-node-max-bytes');
  limits.streamNodeMaxEntries = settings.number('stream-node-max-entries');
  limits.streamIdmpDuration = settings.number('stream-idmp-duration');
  limits.streamIdmpMaxSize = settings.number('stream-idmp-maxsize');
}
