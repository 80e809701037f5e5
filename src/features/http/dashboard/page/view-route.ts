/**
 * A route identifies the current view and the selected key. It is stored in the URL fragment, so that the browser's
 * history and bookmarks work.
 */

import { type Signal, signal } from '@preact/signals';
import { type Bytes, bytesOfText, textOfBytes } from './byte-string.ts';

export const VIEWS = ['overview', 'topology', 'clients', 'hot-spots', 'keys', 'search', 'console'] as const;
export type View = (typeof VIEWS)[number];

/** The database of a key that is known only by its name. The key browser then looks for the key. */
export const ANY_DB = -1;

export interface Route {
  readonly view: View;
  readonly db: number;
  /** The selected key. In the search view, this is the name of an index. */
  readonly key: Bytes | null;
}

/**
 * Returns the URL fragment of a route. A key that is not valid UTF-8 is encoded in base64, in the `bytes` parameter
 * instead of `key`.
 */
export function addressOf({ view, db, key }: Route): string {
  const parameters = new URLSearchParams();
  if (db !== 0) parameters.set('db', db === ANY_DB ? 'any' : String(db));
  const text = key === null ? null : textOfBytes(key);
  if (text !== null) parameters.set('key', text);
  else if (key !== null) parameters.set('bytes', btoa(key));
  return `#/${view}${parameters.size === 0 ? '' : `?${parameters}`}`;
}

/** Parses a fragment created by `addressOf`. Invalid parts default to the overview, database 0, and no key. */
export function routeOf(address: string): Route {
  const [path, query] = address.replace(/^#\/?/, '').split('?', 2);
  const parameters = new URLSearchParams(query);
  const view = VIEWS.find((name) => name === path) ?? 'overview';
  const db = Number.parseInt(parameters.get('db') ?? '0', 10);
  const key = keyOf(parameters);
  if (parameters.get('db') === 'any' && key !== null) return { view, db: ANY_DB, key };
  return { view, db: db > 0 ? db : 0, key };
}

function keyOf(parameters: URLSearchParams): Bytes | null {
  const text = parameters.get('key');
  if (text !== null) return bytesOfText(text);
  try {
    return parameters.has('bytes') ? atob(parameters.get('bytes') ?? '') : null;
  } catch {
    return null;
  }
}

/** Returns a signal that is updated whenever the URL fragment changes. */
export function watchRoute(): Signal<Route> {
  const route = signal(routeOf(location.hash));
  addEventListener('hashchange', () => {
    route.value = routeOf(location.hash);
  });
  return route;
}
