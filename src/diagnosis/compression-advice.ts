/** Says what string compression gives a server, or would give it, and whether to turn it on. */
import { commandName, integer } from './evidence-text.ts';
import { numberOf, type ServerSample } from './interval.ts';
import { megabytes, NEAR_LIMIT } from './problems/rule.ts';

/** Below this ratio, compression is not worth the CPU time of each write. */
const WORTHWHILE_RATIO = 1.5;

/** A string that one of these commands has changed stays uncompressed. No command shows which strings those are. */
const EDITING_COMMANDS = ['append', 'setrange', 'setbit', 'bitfield'];

type Info = ServerSample['info'];

export interface CompressionEstimate {
  /** The memory of all data now, divided by its memory with `string-compression yes`. */
  readonly ratio: number;
  readonly savedBytes: number;
  /** The number of distinct keys that were sampled. */
  readonly sampledKeys: number;
}

/** `skein tune --live --json` prints this object, so docs/guide/diagnosis.md describes its fields. */
export interface CompressionAdvice {
  readonly status: 'on' | 'recommended' | 'not-needed' | 'little-gain';
  /** The memory of all data without compression, divided by that with it. It is an estimate unless `status` is `on`. */
  readonly ratio: number;
  readonly evidence: string;
  readonly nextStep: string | null;
}

const times = (ratio: number): string => `${ratio.toFixed(1)} times`;

/** Returns a sentence if the server has evicted keys or is about to reach its limit, otherwise null. */
export function memoryPressure(info: Info): string | null {
  const evicted = numberOf({ info }, 'evicted_keys');
  if (evicted > 0) return `The server has evicted ${integer(evicted)} ${evicted === 1 ? 'key' : 'keys'}.`;
  const limit = numberOf({ info }, 'maxmemory') || numberOf({ info }, 'container_max_data');
  const isNearLimit = limit > 0 && numberOf({ info }, 'allocator_allocated') > NEAR_LIMIT * limit;
  return isNearLimit ? `The data has nearly reached its limit of ${megabytes(limit)}.` : null;
}

/** Describes the actual gain. Returns null unless string compression is on. */
export function actualCompression(info: Info): CompressionAdvice | null {
  if (info.get('string_compression') !== 'yes') return null;
  const number = (field: string): number => numberOf({ info }, field);
  const data = number('allocator_allocated');
  const saved = number('used_memory_uncompressed') - number('used_memory');
  const ratio = data > 0 ? (data + saved) / data : 1;
  const evidence =
    `Compressed strings: ${integer(number('compressed_strings'))}, ${times(number('compressed_strings_ratio'))} smaller. ` +
    `Without compression, the data would need ${times(ratio)} its memory, ${megabytes(saved)} more.` +
    (number('compression_converting') === 1 ? ' Existing keys are still being converted.' : '');
  return { status: 'on', ratio, evidence, nextStep: null };
}

/** Returns the reasons why the gain may be lower than a sample shows, each after a space. */
function caveatsOf(info: Info): string {
  const edits = EDITING_COMMANDS.filter((name) => numberOf({ info }, `cmdstat_${name}`, 'calls') > 0).map(commandName);
  const isDivided = ['per-acl-pattern', 'partial'].includes(info.get('compression_dictionary_scope') ?? '');
  return (
    (edits.length > 0
      ? ` It may be less, because strings that ${edits.join(' or ')} changes are not compressed.`
      : '') + (isDivided ? ' It may be less, because keys with different ACL permissions share no dictionary.' : '')
  );
}

/** Recommends compression only if the gain is worthwhile and memory is short, because it costs CPU time. */
export function adviseCompression(
  info: Info,
  { ratio, savedBytes, sampledKeys }: CompressionEstimate,
): CompressionAdvice {
  const estimate =
    `With string-compression yes, the same memory would hold about ${times(ratio)} the data, ` +
    `or this data would need ${megabytes(savedBytes)} less.${caveatsOf(info)} Keys sampled: ${integer(sampledKeys)}.`;
  if (ratio < WORTHWHILE_RATIO)
    return { status: 'little-gain', ratio, evidence: `${estimate} That is not worth its CPU time.`, nextStep: null };
  const pressure = memoryPressure(info);
  if (pressure === null)
    return { status: 'not-needed', ratio, evidence: `${estimate} The server is not short of memory.`, nextStep: null };
  return {
    status: 'recommended',
    ratio,
    evidence: `${pressure} ${estimate}`,
    nextStep:
      'Set string-compression yes, also on the replicas. Clients see the same values, and writes take more CPU time. ' +
      'A copy of the data in Redis will need the uncompressed size.',
  };
}
