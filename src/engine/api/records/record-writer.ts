/** The interface through which a record is written, whichever sink receives the record. */

import type { Args } from '../../../resp/args.ts';

const CRLF_BYTES = 2;

/** Receives the arguments of one record, in order. Implementations must copy the bytes. */
export interface RecordWriter {
  arg(buf: Buffer, start: number, end: number): void;
  argText(latin1: string): void;
  argNumber(n: number): void;
  argBig(n: bigint): void;
  /** The fast path of `copyArgPair`: takes `count` arguments that buf[start, end) contains as RESP bulk strings. */
  encodedArgs?(buf: Buffer, start: number, end: number, count: number): void;
}

/** Ignores the arguments of a record. */
export const NO_WRITER: RecordWriter = { arg() {}, argText() {}, argNumber() {}, argBig() {} };

/**
 * Writes two arguments of a command, other than its name, to a record. Adjacent arguments of a canonical frame are
 * copied in one piece, together with their RESP framing.
 */
export function copyArgPair(writer: RecordWriter, args: Args, first: number, second: number): void {
  const { buf, starts, ends } = args;
  if (writer.encodedArgs !== undefined && args.frameStart >= 0 && second === first + 1)
    return writer.encodedArgs(buf, ends[first - 1] + CRLF_BYTES, ends[second] + CRLF_BYTES, 2);
  writer.arg(buf, starts[first], ends[first]);
  writer.arg(buf, starts[second], ends[second]);
}

/** The purpose of the buffers of a record, for `mustAllocate`: it is too late to reject the write. */
export const STARTED_WRITE = 'the record of a write that has started';
