/**
 * The route says which view is shown, and of which key. It is part of the address, so the buttons of the browser work,
 * and a view can be a bookmark.
 */

import { type Signal, signal } from '@preact/signals';
import { type Bytes, bytesOfText, textOfBytes } from './byte-string.ts';

export const VIEWS = ['overview', 'topology', 'clients', 'hot-spots', 'keys', 'search', 'console'] as const;
export type View = (typeof VIEWS)[number];

export interface Route {
  readonly view: View;
  readonly db: number;
  /** In the view of search it is the name of an index. */
  readonly key: Bytes | null;
}

/**
 * Returns the address of a route. Addresses are text, so a key that is not text has its bytes in base64, in another
 * parameter.
 */
export function addressOf({ view, db, key }: Route): string {
  const parameters = new URLSearchParams();
  if (db !== 0) parameters.set('db', String(db));
  const text = key === null ? null : textOfBytes(key);
  if (text !== null) parameters.set('key', text);
  else if (key !== null) parameters.set('bytes', btoa(key));
  return `#/${view}${parameters.size === 0 ? '' : `?${parameters}`}`;
}

/** Parses the form of `addressOf`. Invalid parts become the overview, database 0, and no key. */
export function routeOf(address: string): Route {
  const [path, query] = address.replace(/^#\/?/, '').split('?', 2);
  const parameters = new URLSearchParams(query);
  const view = VIEWS.find((name) => name === path) ?? 'overview';
  const db = Number.parseInt(parameters.get('db') ?? '0', 10);
  return { view, db: db > 0 ? db : 0, key: keyOf(parameters) };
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

/** Follows the address of the page. */
export function watchRoute(): Signal<Route> {
  const route = signal(routeOf(location.hash));
  addEventListener('hashchange', () => {
    route.value = routeOf(location.hash);
  });
  return route;
}
