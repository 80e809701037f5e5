/**
 * Records that the dialect of the stream lacks travel to replicas as `PING <argument>`. The argument is WRAP_PREFIX and
 * the frame of the record. A foreign replica ignores the PING; a Skein replica runs the record. Both count the same
 * bytes, so they have the same offsets.
 */
import type { Args } from '../../../resp/args.ts';
import { RequestReader } from '../../../resp/request-reader.ts';

export const WRAP_PREFIX = Buffer.from('skein:');

const reader = new RequestReader();
reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;

/** If `args` is a wrapped record, parses the record into `record` and returns true. */
export function unwrapRecord(args: Args, record: Args): boolean {
  if (args.count !== 2 || args.length(1) <= WRAP_PREFIX.length || !args.equalsIgnoreCase(0, 'ping')) return false;
  const { buf } = args;
  const start = args.starts[1] + WRAP_PREFIX.length;
  const end = args.ends[1];
  if (WRAP_PREFIX.compare(buf, args.starts[1], start) !== 0) return false;
  reader.forget();
  record.located = 0;
  return reader.read(buf, start, end, record) === end && record.count > 0;
}
