/**
 * Encodes the objects that a library's functions can reach, and changes to them, for the other threads. A payload is a
 * list of records in the format of `v8.serialize`. It is never stored in a file.
 *
 * Objects are referred to by ids, which are bigints and so differ from all Lua values. An object keeps its id while it
 * is reachable, and no id is used twice. The library's own chunk has the id 0, and built-in objects have negative ids.
 */
import { deserialize, serialize } from 'node:v8';
import type { Library } from '../../lua/compiler/bindings.ts';
import { DescribedChunk } from '../../lua/compiler/compile.ts';
import { Coroutine, type CoroutineStatus } from '../../lua/runtime/coroutine.ts';
import type { LuaFunction, LuaValue } from '../../lua/runtime/lua-values.ts';
import {
  Cell,
  type Closure,
  type ClosureCode,
  type TableChange,
  type Upvalue,
  type ValueObserver,
} from '../../lua/runtime/observed-values.ts';
import { LuaTable, type TableShape } from '../../lua/runtime/table.ts';

type Id = bigint;
type Encoded = undefined | boolean | number | string | Id;

type EncodedRecord =
  | [kind: 'table', id: Id, metatable: Encoded, array: Encoded[], keysAndValues: Encoded[], shape: TableShape]
  | [kind: 'change', id: Id, method: TableChange[0], a: Encoded, b: Encoded]
  | [kind: 'cell', id: Id, value: Encoded]
  | [kind: 'closure', id: Id, code: Encoded, index: number, upvalues: Encoded[]]
  | [kind: 'chunk', id: Id, source: string, name: string]
  | [kind: 'coroutine', id: Id, status: CoroutineStatus];

/** Only a snapshot has `roots`, the registered functions. */
type Payload = [lastId: Id, records: EncodedRecord[], roots?: Encoded[]];

/** The changed objects. A table may have the list of its changes; with null, an object is encoded as a whole. */
export type Changes = Map<LuaTable | Cell | Coroutine, TableChange[] | null>;

// Estimates of heap usage. An object's size includes its entries in the maps of ids.
const OBJECT_BYTES = 300;
const VALUE_BYTES = 16;
const STRING_BYTES = 24;
const BYTES_PER_SOURCE_BYTE = 20;

/** The objects that every thread has, in the same order, and the library for the chunks of loadstring. */
export class Builtins {
  readonly objects: readonly object[];
  readonly ids: ReadonlyMap<object, Id>;
  readonly library: Library;

  constructor(objects: readonly object[], library: Library) {
    this.objects = objects;
    this.ids = new Map(objects.map((object, i) => [object, BigInt(-1 - i)]));
    this.library = library;
  }
}

/** Thrown by the encoder when the objects exceed their limit. */
const TOO_LARGE = Symbol('too large');

/** The objects of one library on one thread, by id. Each one is observed by `observer`. */
export class ObjectGraph {
  /** The registered functions. Applying a snapshot may replace them. */
  roots: readonly LuaFunction[];
  private readonly builtins: Builtins;
  private readonly chunk: ClosureCode;
  private readonly observer: ValueObserver;
  private readonly objects = new Map<Id, object>();
  private readonly ids = new Map<object, Id>();
  private lastId = 0n;
  // These fields describe the running encoding.
  /** The objects that are encoded as a whole. It grows while it is iterated. */
  private queue = new Set<object>();
  private isSnapshot = false;
  private heapBytes = 0;
  private maxBytes = 0;

  /** Starts to observe everything that `roots` can reach. No object has an id before the first snapshot. */
  constructor(roots: readonly LuaFunction[], chunk: ClosureCode, builtins: Builtins, observer: ValueObserver) {
    this.roots = roots;
    this.chunk = chunk;
    this.builtins = builtins;
    this.observer = observer;
    this.observeAll();
  }

  /** Needs little memory, because a library that never changes a variable may have very many objects. */
  private observeAll(): void {
    const closures = new Set<Closure>();
    const pending: (LuaTable | Cell | Closure)[] = [];
    const visit = (value: Upvalue): void => {
      if (typeof value === 'function') {
        if (!closures.has(value)) pending.push(value);
        closures.add(value);
      } else if (typeof value === 'object' && 'observer' in value && value.observer === null) {
        value.observer = this.observer;
        if (!(value instanceof Coroutine)) pending.push(value);
      }
    };
    this.roots.forEach(visit);
    for (let object = pending.pop(); object !== undefined; object = pending.pop()) {
      if (object instanceof Cell) visit(object.value);
      else if (typeof object === 'function') (object.parts?.().slice(2) as Upvalue[] | undefined)?.forEach(visit);
      else {
        object.array.forEach(visit);
        for (const entry of object.hash ?? []) entry.forEach(visit);
        visit(object.metatable ?? undefined);
      }
    }
  }

  // ---- encoding

  /**
   * Encodes `changes` and the objects that they make reachable, or with null all reachable objects. Returns null if
   * these need more than `maxBytes` of heap. Only a snapshot may follow then.
   */
  write(changes: Changes | null, maxBytes: number): { payload: Buffer; heapBytes: number } | null {
    this.isSnapshot = changes === null;
    this.maxBytes = maxBytes;
    this.heapBytes = 0;
    try {
      const roots = changes === null ? this.roots.map(this.encode) : undefined;
      const records = changes === null ? [] : this.recordsOf(changes);
      for (const object of this.queue) records.push(this.recordOf(object));
      if (changes === null) this.keepOnly(this.queue);
      return { payload: serialize([this.lastId, records, roots]), heapBytes: this.heapBytes };
    } catch (thrown) {
      if (thrown === TOO_LARGE) return null;
      throw thrown;
    } finally {
      this.queue.clear();
    }
  }

  private charge(bytes: number): void {
    if ((this.heapBytes += bytes) > this.maxBytes) throw TOO_LARGE;
  }

  private recordsOf(changes: Changes): EncodedRecord[] {
    const records: EncodedRecord[] = [];
    // An object without an id is reachable only from a coroutine, or is about to be encoded as a whole.
    for (const [object, list] of [...changes].filter(([object]) => this.ids.has(object))) {
      if (list === null) this.queue.add(object);
      for (const [method, a, b] of list ?? []) {
        this.charge(VALUE_BYTES);
        records.push(['change', this.ids.get(object)!, method, this.encode(a), this.encode(b)]);
      }
    }
    return records;
  }

  private readonly encode = (value: Upvalue | ClosureCode): Encoded => {
    this.charge(typeof value === 'string' ? VALUE_BYTES + STRING_BYTES + value.length : VALUE_BYTES);
    if (typeof value !== 'object' && typeof value !== 'function') return value;
    const builtin = value === this.chunk ? 0n : this.builtins.ids.get(value);
    if (builtin !== undefined) return builtin;
    const known = this.ids.get(value);
    if (known === undefined || this.isSnapshot) this.queue.add(value);
    return known ?? this.add(++this.lastId, value);
  };

  private recordOf(object: object): EncodedRecord {
    const { encode } = this;
    const id = this.ids.get(object)!;
    this.charge(OBJECT_BYTES);
    if (object instanceof LuaTable) {
      const entries: Encoded[] = [];
      for (const [key, value] of object.hash ?? []) entries.push(encode(key), encode(value));
      return ['table', id, encode(object.metatable ?? undefined), object.array.map(encode), entries, object.shape];
    }
    if (object instanceof Cell) return ['cell', id, encode(object.value)];
    if (object instanceof Coroutine) return ['coroutine', id, object.status];
    if (object instanceof DescribedChunk) {
      this.charge(object.source.length * BYTES_PER_SOURCE_BYTE);
      return ['chunk', id, object.source, object.name];
    }
    const [code, index, ...upvalues] = (object as Closure).parts!();
    return ['closure', id, encode(code), index, upvalues.map(encode)];
  }

  // ---- ids

  private add(id: Id, object: object): Id {
    this.objects.set(id, object);
    this.ids.set(object, id);
    if ('observer' in object) object.observer = this.observer;
    return id;
  }

  /** Forgets the objects that a snapshot does not contain. */
  private keepOnly(reachable: ReadonlySet<object>): void {
    for (const [id, object] of this.objects) {
      if (reachable.has(object)) continue;
      this.objects.delete(id);
      this.ids.delete(object);
      if ('observer' in object) object.observer = null;
    }
  }

  // ---- decoding

  /** Applies a payload of `write`. Known objects are updated in place, because a coroutine may refer to them. */
  apply(payload: Buffer): void {
    const [lastId, records, roots] = deserialize(payload) as Payload;
    const { objects } = this;
    this.lastId = lastId;
    // Create all objects before filling any, because they can refer to each other. Closures need their chunks.
    for (const record of records)
      if (record[0] !== 'closure' && !objects.has(record[1])) this.add(record[1], this.emptyObject(record));
    const unbound: [bind: (upvalues: readonly Upvalue[]) => void, upvalues: Encoded[]][] = [];
    for (const record of records) {
      if (record[0] !== 'closure' || objects.has(record[1])) continue;
      const [, id, code, index, upvalues] = record;
      const [closure, bind] = this.decode<ClosureCode>(code).instantiate(index);
      this.add(id, closure);
      unbound.push([bind, upvalues]);
    }
    for (const [bind, upvalues] of unbound) bind(upvalues.map(this.decode<Upvalue>));
    for (const record of records) this.fill(record);
    if (roots === undefined) return;
    this.roots = roots.map(this.decode<LuaFunction>);
    this.keepOnly(new Set(records.map((record) => objects.get(record[1])!)));
  }

  private emptyObject(record: EncodedRecord): object {
    if (record[0] === 'chunk') return new DescribedChunk(record[2], record[3], this.builtins.library);
    if (record[0] === 'coroutine') return new Coroutine(null);
    return record[0] === 'cell' ? new Cell(undefined) : new LuaTable();
  }

  private fill(record: EncodedRecord): void {
    const { decode } = this;
    if (record[0] === 'cell') decode<Cell>(record[1]).value = decode(record[2]);
    else if (record[0] === 'coroutine') decode<Coroutine>(record[1]).status = record[2];
    else if (record[0] === 'change')
      decode<LuaTable>(record[1]).perform([record[2], decode(record[3]), decode(record[4])]);
    else if (record[0] === 'table') {
      const [, id, metatable, array, entries, shape] = record;
      const table = decode<LuaTable>(id);
      const hash = entries.length === 0 ? null : new Map<LuaValue, LuaValue>();
      for (let i = 0; i < entries.length; i += 2) hash!.set(decode(entries[i]), decode(entries[i + 1]));
      table.restore(array.map(decode<LuaValue>), hash, shape);
      table.metatable = decode<LuaTable | undefined>(metatable) ?? null;
    }
  }

  private readonly decode = <T = LuaValue>(value: Encoded): T => {
    if (typeof value !== 'bigint') return value as T;
    if (value > 0n) return this.objects.get(value) as T;
    return (value === 0n ? this.chunk : this.builtins.objects[-1 - Number(value)]) as T;
  };
}
