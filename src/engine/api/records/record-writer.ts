/** The interface through which a record is written, whichever sink receives the record. */

/** Receives the arguments of one record, in order. Implementations must copy the bytes. */
export interface RecordWriter {
  arg(buf: Buffer, start: number, end: number): void;
  argText(latin1: string): void;
  argNumber(n: number): void;
  argBig(n: bigint): void;
}

/** Ignores the arguments of a record. */
export const NO_WRITER: RecordWriter = { arg() {}, argText() {}, argNumber() {}, argBig() {} };
