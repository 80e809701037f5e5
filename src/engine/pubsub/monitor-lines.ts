/** The lines of MONITOR: `+seconds.micros [db address] "argument" …`. */

import { canAllocateBuffers } from '../../../native-free-shm/available-memory.ts';
import { quoteWord } from '../../config/settings-words.ts';
import type { Args } from '../../resp/args.ts';
import { QUOTE, SPACE } from '../../resp/ascii.ts';
import { EVENT, type EventLog, MONITOR_TOPIC } from './event-log.ts';

const REDACTED = '(redacted)';
/** The escaped representation of each byte value inside a quoted argument. */
const SHOWN = Array.from({ length: 256 }, (_, byte) => quoteWord(String.fromCharCode(byte)).slice(1, -1));

/** Returns the length of an argument between its quotes, with escapes. */
function shownBytes({ buf, starts, ends }: Args, arg: number): number {
  let bytes = 0;
  for (let i = starts[arg]; i < ends[arg]; i++) bytes += SHOWN[buf[i]].length;
  return bytes;
}

/** Writes an argument with escapes, but without quotes, to `line` at `offset`. Returns the offset after it. */
function writeShown({ buf, starts, ends }: Args, arg: number, line: Buffer, offset: number): number {
  for (let i = starts[arg]; i < ends[arg]; i++) {
    const shown = SHOWN[buf[i]];
    for (let k = 0; k < shown.length; k++) line[offset++] = shown.charCodeAt(k);
  }
  return offset;
}

/** The logs, one for each worker, in whose current burst the monitors have been closed. */
const overrun = new WeakSet<EventLog>();

/**
 * Appends the MONITOR line for a command, unless the line is too long for the log. `origin` is the client's address, or
 * 'lua'. During a burst (EventLog.isInBurst) the monitor clients are disconnected instead, so that their lines do not
 * overwrite the records of other clients. They are also disconnected if there is not enough memory for the line.
 */
export function appendMonitorLine(
  log: EventLog,
  micros: number,
  db: number,
  origin: string,
  args: Args,
  isSecret: (arg: number) => boolean,
): void {
  if (log.isInBurst && !overrun.has(log)) log.append(EVENT.overrun, -1, MONITOR_TOPIC, 0, args.buf, 0, 0);
  if (log.isInBurst) return void overrun.add(log);
  overrun.delete(log);
  const seconds = Math.floor(micros / 1_000_000);
  const head = `+${seconds}.${String(micros - seconds * 1_000_000).padStart(6, '0')} [${db} ${origin.replace(/[\r\n]/g, ' ')}]`;
  // Compute the length first and write into a Buffer, because building the line for a large value as a string could
  // exhaust the heap.
  let bytes = head.length + '\r\n'.length;
  for (let arg = 0; arg < args.count; arg++) {
    if (!isSecret(arg) && args.length(arg) > log.maxBytes) return;
    bytes += ' ""'.length + (isSecret(arg) ? REDACTED.length : shownBytes(args, arg));
    if (bytes > log.maxBytes) return;
  }
  if (!canAllocateBuffers(bytes)) return void log.append(EVENT.overrun, -1, MONITOR_TOPIC, 0, args.buf, 0, 0);
  const line = Buffer.allocUnsafe(bytes);
  let offset = line.write(head, 'latin1');
  for (let arg = 0; arg < args.count; arg++) {
    line[offset++] = SPACE;
    line[offset++] = QUOTE;
    offset = isSecret(arg) ? offset + line.write(REDACTED, offset) : writeShown(args, arg, line, offset);
    line[offset++] = QUOTE;
  }
  line.write('\r\n', offset);
  log.append(EVENT.monitor, -1, 0, 0, line, 0, bytes);
}
