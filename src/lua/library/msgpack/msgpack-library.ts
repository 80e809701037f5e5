/** The library cmsgpack. */
import { badArgument, checkInteger, checkText } from '../../runtime/arguments.ts';
import { LuaError } from '../../runtime/lua-errors.ts';
import type { LuaResults, LuaValue } from '../../runtime/lua-values.ts';
import { LuaTable } from '../../runtime/table.ts';
import { discardText, finishText, startText } from '../byte-writer.ts';
import { packValue } from './msgpack-pack.ts';
import { Unpacker } from './msgpack-unpack.ts';

const MAX_RESULTS = 7998;

export const msgpackLibrary = LuaTable.of({
  pack(...values: LuaValue[]) {
    if (values.length === 0) badArgument(0, 'pack', 'MessagePack pack needs input.');
    startText();
    try {
      for (let i = 0; i < values.length; i++) packValue(values[i], 0);
      return finishText();
    } catch (thrown) {
      discardText();
      throw thrown;
    }
  },
  unpack(source: LuaValue) {
    const text = typeof source === 'string' ? source : checkText(source, 1, 'unpack', arguments.length);
    return unpackAll(text);
  },
  unpack_one(source: LuaValue, offset: LuaValue) {
    const given = arguments.length;
    const start = offset === undefined ? 0 : checkInteger(offset, 2, 'unpack_one', given);
    return unpackSome(checkText(source, 1, 'unpack_one', given), 1, start);
  },
  unpack_limit(source: LuaValue, limit: LuaValue, offset: LuaValue) {
    const given = arguments.length;
    const max = checkInteger(limit, 2, 'unpack_limit', given);
    const start = offset === undefined ? 0 : checkInteger(offset, 3, 'unpack_limit', given);
    return unpackSome(checkText(source, 1, 'unpack_limit', given), max, start);
  },
  _NAME: 'cmsgpack',
  _VERSION: 'lua-cmsgpack 0.4.0',
  _COPYRIGHT: 'Copyright (C) 2012, Salvatore Sanfilippo',
  _DESCRIPTION: 'MessagePack C implementation for Lua',
});

const unpacker = new Unpacker();

function unpackAll(text: string): LuaResults {
  const values = unpacker.unpack(text, 0, Number.POSITIVE_INFINITY);
  return values.length === 1 ? values[0] : values;
}

/**
 * Unpacks up to `limit` values. Returns the offset of the remaining input (-1 if none remains), followed by the values.
 */
function unpackSome(text: string, limit: number, offset: number): LuaResults {
  const { length } = text;
  if (offset < 0 || limit < 0) {
    throw new LuaError(`Invalid request to unpack with offset of ${offset | 0} and limit of ${length}.`, 1);
  }
  if (offset > length) throw new LuaError(`Start offset ${offset | 0} greater than input length ${length}.`, 1);
  if (limit === 0 && offset === 0) return unpackAll(text);
  const values = unpacker.unpack(text, offset, limit);
  if (values.length > MAX_RESULTS) throw new LuaError('stack overflow (in function mp_unpack_full)', 1);
  const end = unpacker.at;
  return [end === length ? -1 : end, ...values];
}
