/**
 * Records that the replication stream's dialect does not support are sent to replicas as `PING <argument>`, where the
 * argument is WRAP_PREFIX followed by the record's RESP frame. A Redis or Valkey replica ignores the PING, and a Skein
 * replica executes the record. Both count the same bytes, so their replication offsets agree.
 */

import { reused } from '../../../env/module-state.ts';
import type { Args } from '../../../resp/args.ts';
import { RequestReader } from '../../../resp/request-reader.ts';

export const WRAP_PREFIX = Buffer.from('skein:');
const WRAPPED_RESTORE = /^skein:\*\d+\r\n\$7\r\nRESTORE\r/;

const reader = reused(new RequestReader());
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

/**
 * Returns true for a wrapped RESTORE, which replaces the record before it in its transaction. That record is what other
 * servers get instead: a RESTORE of the parts of the value that the dialect supports, or a DEL (dialect-records.ts).
 */
export function replacesPrevious(args: Args): boolean {
  return args.count === 2 && args.equalsIgnoreCase(0, 'ping') && WRAPPED_RESTORE.test(args.textPrefix(1, 32));
}
