/** Decodes and builds DUMP payloads of module values as lists of parts. */
import { writeNumberPart, writeStringPart } from '../../../../src/storage/keyspace/rdb/module-values.ts';
import { MODULE_PART } from '../../../../src/storage/keyspace/rdb/rdb-foreign-values.ts';
import { RDB_TYPE } from '../../../../src/storage/keyspace/rdb/rdb-types.ts';
import { RdbReader } from '../../../../src/storage/types/encodings/rdb-reader.ts';
import { RdbWriter } from '../../../../src/storage/types/encodings/rdb-writer.ts';
import { sealed } from '../../../support/module-payloads.ts';

/** An integer part is a bigint, a double a number, and a string part is in hexadecimal. The first is the module id. */
export type Part = bigint | number | string;

export function partsOf(payload: Buffer): Part[] {
  const from = new RdbReader(payload, 1, payload.length);
  const parts: Part[] = [from.bigLength()];
  for (let kind = from.length(); kind !== MODULE_PART.end; kind = from.length()) {
    if (kind === MODULE_PART.string) parts.push(Buffer.from(from.stringText(), 'latin1').toString('hex'));
    else parts.push(kind === MODULE_PART.double ? from.double() : from.bigLength());
  }
  return parts;
}

/** Returns the payload of a value that has only integer and string parts. */
export function payloadOf([id, ...parts]: Part[]): Buffer {
  const out = new RdbWriter();
  out.byte(RDB_TYPE.moduleValue);
  out.bigLength(id as bigint);
  for (const part of parts) {
    if (typeof part === 'string') writeStringPart(out, Buffer.from(part, 'hex'));
    else writeNumberPart(out, Number(part));
  }
  out.length(MODULE_PART.end);
  return sealed(out.buf.subarray(0, out.pos));
}
