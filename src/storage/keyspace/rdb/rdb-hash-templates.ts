/**
 * Reads the compact hashes of Redis 8.10, whose field names are stored in a template apart from the values. They become
 * ordinary hashes.
 *
 *   opcode hashTemplate    id | count | names
 *   listpack               inline names | listpack of an id and the values
 *   listpack reference     listpack of the template's id and the values
 *   array                  inline names | values
 *   array reference        the template's id | values
 *   inline names           0 | listpack of the names;  or 1 | count | names
 */
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { parseLong } from '../../../resp/numbers.ts';
import { CompactWalk } from '../../types/encodings/compact-walk.ts';
import { DamagedRdbError, type HashTemplate, RdbReader } from '../../types/encodings/rdb-reader.ts';
import { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import { checkedListpack } from './rdb-listpack.ts';
import { RDB_TYPE } from './rdb-types.ts';

export const TEMPLATE_FORMS: readonly number[] = [
  RDB_TYPE.hashTemplateListpack,
  RDB_TYPE.hashTemplateListpackReference,
  RDB_TYPE.hashTemplateArray,
  RDB_TYPE.hashTemplateArrayReference,
];
const NAMES_FORMAT = { listpack: 0, strings: 1 } as const;
/** The maximum total size of the field names of one template, after decompression. */
const MAX_NAMES_BYTES = 2 ** 29;

/** Receives one field: the name is `name.sBuf[sStart, sEnd)`, and the value is buf[start, end). */
type AddField = (name: RdbReader, buf: Buffer, start: number, end: number) => void;

/**
 * Collects the field names of a template in one buffer, so that a large number of names does not consume JavaScript
 * heap.
 */
class TemplateBuilder {
  private readonly out = new RdbWriter();
  private count = 0;

  add(buf: Buffer, start: number, end: number): void {
    if (this.out.pos + end - start > MAX_NAMES_BYTES) throw new DamagedRdbError('a hash template is too large');
    this.out.length(end - start);
    this.out.raw(buf, start, end);
    this.count++;
  }

  finish(): HashTemplate {
    if (this.count === 0) throw new DamagedRdbError('a hash template has no fields');
    return { count: this.count, names: copyOf(this.out.buf, 0, this.out.pos) };
  }
}

function readNames(from: RdbReader): HashTemplate {
  const builder = new TemplateBuilder();
  for (let left = from.length(); left > 0; left--) {
    from.string();
    builder.add(from.sBuf, from.sStart, from.sEnd);
  }
  return builder.finish();
}

function readListpack(from: RdbReader): CompactWalk {
  from.string();
  const { sBuf, sStart } = checkedListpack(from);
  const walk = new CompactWalk();
  walk.begin(sBuf, sStart);
  return walk;
}

function readInlineNames(from: RdbReader): HashTemplate {
  const format = from.length();
  if (format === NAMES_FORMAT.strings) return readNames(from);
  if (format !== NAMES_FORMAT.listpack) throw new DamagedRdbError(`a hash template has the unknown format ${format}`);
  const builder = new TemplateBuilder();
  for (const walk = readListpack(from); walk.next();) builder.add(walk.vBuf, walk.vStart, walk.vEnd);
  return builder.finish();
}

function templateWithId(from: RdbReader, id: number): HashTemplate {
  const template = from.hashTemplates?.get(id);
  if (template === undefined) throw new DamagedRdbError(`the hash template ${id} is not defined`);
  return template;
}

/** Reads what follows the opcode hashTemplate, and stores the template in `from`. Throws DamagedRdbError. */
export function readHashTemplate(from: RdbReader): void {
  const id = from.length();
  const template = readNames(from);
  from.hashTemplates ??= new Map();
  if (from.hashTemplates.has(id)) throw new DamagedRdbError(`the hash template ${id} occurs twice`);
  from.hashTemplates.set(id, template);
}

const isArrayForm = (rdbType: number): boolean =>
  rdbType === RDB_TYPE.hashTemplateArray || rdbType === RDB_TYPE.hashTemplateArrayReference;

function readArrayTemplate(rdbType: number, from: RdbReader): HashTemplate {
  return rdbType === RDB_TYPE.hashTemplateArray ? readInlineNames(from) : templateWithId(from, from.length());
}

/** Reads a hash of one of TEMPLATE_FORMS, and calls `add` for each field. Throws DamagedRdbError. */
export function readTemplateHash(rdbType: number, from: RdbReader, add: AddField): void {
  if (isArrayForm(rdbType)) {
    for (const name of namesOf(readArrayTemplate(rdbType, from))) {
      from.string();
      add(name, from.sBuf, from.sStart, from.sEnd);
    }
    return;
  }
  const inline = rdbType === RDB_TYPE.hashTemplateListpack ? readInlineNames(from) : null;
  const values = readListpack(from);
  if (!values.next()) throw new DamagedRdbError('a compact hash has no template id');
  for (const name of namesOf(inline ?? templateWithId(from, parseLong(values.vBuf, values.vStart, values.vEnd)))) {
    if (!values.next()) throw new DamagedRdbError('a field without a value');
    add(name, values.vBuf, values.vStart, values.vEnd);
  }
  if (values.next()) throw new DamagedRdbError('a value without a field');
}

function* namesOf({ count, names }: HashTemplate): Generator<RdbReader> {
  const reader = new RdbReader(names, 0, names.length);
  for (let left = count; left > 0; left--) {
    reader.string();
    yield reader;
  }
}

/** Advances `from` past a hash whose RDB type is in TEMPLATE_FORMS. Throws DamagedRdbError. */
export function skipTemplateHash(rdbType: number, from: RdbReader): void {
  if (isArrayForm(rdbType)) return from.skipStrings(readArrayTemplate(rdbType, from).count);
  if (rdbType === RDB_TYPE.hashTemplateListpack) readInlineNames(from);
  from.skipString();
}
