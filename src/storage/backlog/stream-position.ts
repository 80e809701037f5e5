/** The position of a data set in a replication history, as files keep it. */

export interface StreamPosition {
  readonly id: string;
  readonly offset: number;
  /** The database in which the stream goes on, or -1 if it goes on with SELECT. */
  readonly db: number;
}

/** Returns the aux fields that store the position in an RDB file. */
export function positionFields({ id, offset, db }: StreamPosition): [string, string][] {
  return [
    ['repl-stream-db', String(db)],
    ['repl-id', id],
    ['repl-offset', String(offset)],
  ];
}

/** Parses the aux fields of an RDB file. Returns null if a field is missing or not valid. */
export function positionOfFields(fields: ReadonlyMap<string, string>, databases: number): StreamPosition | null {
  const [db, id, offset] = ['repl-stream-db', 'repl-id', 'repl-offset'].map((name) => fields.get(name) ?? '');
  if (!/^\w{40}$/.test(id) || !/^\d{1,15}$/.test(offset) || !/^\d+$/.test(db) || Number(db) >= databases) return null;
  return { id, offset: Number(offset), db: Number(db) };
}
