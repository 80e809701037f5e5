/**
 * Prevents cross-origin web pages from using the server through the browser of a user who can reach it.
 *
 * - Cross-site request forgery (CSRF): any page can send CORS "simple requests", such as forms, images and links.
 *   Browsers usually, but not always, report the page's origin in headers. Requests that run commands must therefore
 *   also carry a secret or a header that requires a CORS preflight, which this server never grants.
 * - DNS rebinding: a page can point its own host name at this server's address, so that the browser treats the server
 *   as same-origin. The attack works only where no password is required. In that case the Host header must be an IP
 *   address, or a name that an attacker cannot answer for. An attacker on the local network can answer for `.local`
 *   (mDNS), for names without a dot (LLMNR, NetBIOS), and for `.lan` and `.home.arpa`, where routers register the names
 *   that devices choose for themselves.
 */
import type { IncomingHttpHeaders } from 'node:http';

const FOREIGN = 'cross-site requests are not allowed';
const NO_PROOF =
  'a request needs a Bearer token, a password in _token, or the header "Content-Type: application/json", to prevent cross-site request forgery';
const PUBLIC_NAME =
  'without a password, the server can be accessed only by IP address, as localhost, or by a name ending in .internal, .svc or .test';
const PRIVATE_NAME = /^(\[.*\]|[\d.]+|localhost|.*\.(localhost|internal|test|svc))$/;

/**
 * Checks the Origin, Sec-Fetch-Site and Host headers against CSRF and DNS rebinding. Returns the reason to reject the
 * request, or null. `isOpen` means that the default user, or the user of the request, has no password.
 */
export function checkOrigin(headers: IncomingHttpHeaders, isOpen: boolean): string | null {
  const { origin, host = '' } = headers;
  const site = headers['sec-fetch-site'];
  if (site !== undefined && site !== 'same-origin' && site !== 'none') return FOREIGN;
  if (origin !== undefined) {
    const from = origin.slice(origin.indexOf('://') + 3);
    // A reverse proxy may rewrite Host. X-Forwarded-Host is safe to accept, because a cross-origin page cannot set it.
    if (from !== host && from !== headers['x-forwarded-host']) return FOREIGN;
  }
  return isOpen && !isPrivate(host) ? PUBLIC_NAME : null;
}

/** Caches the last accepted Host header, because most requests repeat it. */
let lastPrivate = 'localhost';

function isPrivate(host: string): boolean {
  if (host === lastPrivate) return true;
  if (!PRIVATE_NAME.test(host.replace(/:\d*$/, '').toLowerCase())) return false;
  lastPrivate = host;
  return true;
}

/**
 * Checks that a request that runs commands cannot be a CORS simple request: it needs a Bearer token, a password in the
 * URL, or a JSON content type. Returns the reason to reject the request, or null.
 *
 * `hasPasswordInUrl` means that `_token` is a real password, or will still be verified as one. A token that is not a
 * secret proves nothing, because any page can put it into an image URL.
 */
export function checkCsrfProtection(headers: IncomingHttpHeaders, hasPasswordInUrl: boolean): string | null {
  const { authorization } = headers;
  // Browsers attach cached Basic credentials automatically, so Basic authentication does not rule out CSRF.
  const hasProof = authorization === undefined ? hasPasswordInUrl : /^bearer /i.test(authorization);
  return hasProof || headers['content-type']?.startsWith('application/json') === true ? null : NO_PROOF;
}
