/**
 * The settings that limit connections, cached as plain numbers for the hot path. They are refreshed when settings
 * change.
 */
import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import { OUTPUT_LIMIT_NUMBERS } from '../../config/settings-codec-lists.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import { INDEX } from '../../config/settings-table.ts';
import { replyLimitFor } from '../../engine/api/command-settings.ts';

/** client-output-buffer-limit for one client class. A byte limit is Infinity if the setting is 0. */
export interface OutputLimit {
  hardBytes: number;
  softBytes: number;
  softMs: number;
}

/** The current limits. Each worker has one such object. */
export interface ConnectionLimits {
  /** The settings client-query-buffer-limit and proto-max-bulk-len. */
  queryBytes: number;
  bulkBytes: number;
  /** The maximum size of one reply, and of all unsent output of a client that has no hard limit. */
  replyBytes: number;
  /** True if maxmemory is set. Unread output then causes key evictions, so replies are produced in smaller quanta. */
  conservesMemory: boolean;
  /** A quantum ends once it has produced this many bytes of output. */
  quantumBytes: number;
  /** The output limits, indexed by OUTPUT_CLASS. */
  readonly output: readonly OutputLimit[];
}

/** The classes of connections, in the order of the setting client-output-buffer-limit. */
export const OUTPUT_CLASS = { normal: 0, replica: 1, pubsub: 2 } as const;

/**
 * The input and output limits for unauthenticated clients. The input limit fits the longest allowed frame plus one
 * read.
 */
export const MAX_ANONYMOUS_INPUT_BYTES = 1 << 20;
export const MAX_ANONYMOUS_OUTPUT_BYTES = 64 * 1024;
/**
 * The maximum number of arguments per command. It is bounded because some data commands need a few heap words per
 * argument.
 */
export const MAX_CLIENT_ARGUMENTS = Math.floor(HEAP_SHARE.request / 64);
const QUANTUM_BYTES = 1 << 20;
/**
 * The quantum size limit with maxmemory. A write of this size still costs far more than the event loop iterations
 * between two quanta.
 */
const SMALL_QUANTUM_BYTES = 64 * 1024;

/** Returns placeholder limits, which `readConnectionLimits` must fill in before use. */
export function newConnectionLimits(): ConnectionLimits {
  const output = Object.values(OUTPUT_CLASS).map(() => ({ hardBytes: 0, softBytes: 0, softMs: 0 }));
  return {
    queryBytes: 0,
    bulkBytes: 0,
    replyBytes: replyLimitFor(0),
    conservesMemory: false,
    quantumBytes: QUANTUM_BYTES,
    output,
  };
}

/** Overwrites `into` with the current settings. */
export function readConnectionLimits(settings: SettingsStore, into: ConnectionLimits): void {
  into.queryBytes = settings.number('client-query-buffer-limit');
  into.bulkBytes = settings.number('proto-max-bulk-len');
  into.replyBytes = replyLimitFor(into.bulkBytes);
  into.conservesMemory = settings.number('maxmemory') !== 0;
  into.quantumBytes = into.conservesMemory ? SMALL_QUANTUM_BYTES : QUANTUM_BYTES;
  const first = INDEX['client-output-buffer-limit'];
  for (let i = 0; i < into.output.length; i++) {
    const at = first + i * OUTPUT_LIMIT_NUMBERS;
    const [hard, soft, softSeconds] = settings.values.subarray(at, at + OUTPUT_LIMIT_NUMBERS);
    into.output[i].hardBytes = hard === 0 ? Number.POSITIVE_INFINITY : hard;
    into.output[i].softBytes = soft === 0 ? Number.POSITIVE_INFINITY : soft;
    into.output[i].softMs = softSeconds * 1000;
  }
}
