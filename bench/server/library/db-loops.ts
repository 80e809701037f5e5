/** The benchmark loops for `server.db`. stores.ts loads a separate instance of this module for each server. */
import type { Db } from '../../../src/embedded/db/db-api.ts';

export function loopsOf(db: Db) {
  const setAll = (keys: string[], values: string[]): void => {
    for (let i = 0; i < keys.length; i++) db.set(keys[i], values[i % values.length]);
  };
  const getAll = (keys: string[]): number => {
    let length = 0;
    for (let i = 0; i < keys.length; i++) length += db.get(keys[i])!.length;
    return length;
  };
  return { getAll, setAll };
}
