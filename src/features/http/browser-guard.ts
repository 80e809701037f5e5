/**
 * Keeps foreign web pages from using the server through the browser of somebody who can reach it.
 *
 * - A page of another site can send simple requests: forms, images, links. Browsers name its origin in headers, but not
 *   always. So requests that run commands also need something that such a page cannot send without being asked for
 *   permission, which this server never gives.
 * - A page can change the address behind its own name to that of this server (DNS rebinding). Then the browser takes
 *   the server for a part of the page's site. This helps only where no password is needed. So without one, the server
 *   must be reached by an address, or by a name for which no stranger can answer. A neighbour in the local network can:
 *   for `.local` (mDNS), for a name without a dot (LLMNR, NetBIOS), and for `.lan` and `.home.arpa`, where routers
 *   enter the names that devices give themselves.
 */
import type { IncomingHttpHeaders } from 'node:http';

const FOREIGN = 'requests of other web sites are refused';
const NO_PROOF =
  'a request needs a Bearer token, a password in _token, or the header "Content-Type: application/json": so a foreign web page cannot send it';
const PUBLIC_NAME =
  'without a password, the server is only reached by IP address, as localhost, or by a name in .internal, .svc or .test';
const PRIVATE_NAME = /^(\[.*\]|[\d.]+|localhost|.*\.(localhost|internal|test|svc))$/;

/**
 * Returns why a request is refused, or null. `isOpen` means that the default user, or the user of the request, has no
 * password.
 */
export function findForeign(headers: IncomingHttpHeaders, isOpen: boolean): string | null {
  const { origin, host = '' } = headers;
  const site = headers['sec-fetch-site'];
  if (site !== undefined && site !== 'same-origin' && site !== 'none') return FOREIGN;
  if (origin !== undefined) {
    const from = origin.slice(origin.indexOf('://') + 3);
    // A proxy in front of the server may rename the host, and a foreign page cannot send its header.
    if (from !== host && from !== headers['x-forwarded-host']) return FOREIGN;
  }
  return isOpen && !isPrivate(host) ? PUBLIC_NAME : null;
}

/** Most requests have the same host as the last one. */
let lastPrivate = 'localhost';

function isPrivate(host: string): boolean {
  if (host === lastPrivate) return true;
  if (!PRIVATE_NAME.test(host.replace(/:\d*$/, '').toLowerCase())) return false;
  lastPrivate = host;
  return true;
}

/**
 * Returns the proof that a request lacks to run commands, or null. `hasPasswordInUrl` means that the request's `_token`
 * is, or has yet to be shown to be, a real password. Any page can put some other token into the address of an image.
 */
export function findUnproven(headers: IncomingHttpHeaders, hasPasswordInUrl: boolean): string | null {
  const { authorization } = headers;
  // Browsers add Basic credentials by themselves, so they prove nothing.
  const hasProof = authorization === undefined ? hasPasswordInUrl : /^bearer /i.test(authorization);
  return hasProof || headers['content-type']?.startsWith('application/json') === true ? null : NO_PROOF;
}
