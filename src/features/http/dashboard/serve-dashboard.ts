/**
 * Serves the dashboard's static files. They contain no data and need no authentication: the page asks for credentials
 * and sends them with its commands.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isError } from '../../../env/thrown.ts';
import { loadPageFiles, type ServedFiles } from './page-files.ts';

/**
 * The Content Security Policy. The page may load resources from, and connect to, this server only. Trusted Types make
 * the browser reject any string that a script tries to parse as HTML.
 */
const SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ');

const HEADERS = {
  'Content-Security-Policy': SECURITY_POLICY,
  'X-Content-Type-Options': 'nosniff',
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  // The browser may cache the files but must revalidate them each time, so the page always matches an upgraded server.
  'Cache-Control': 'no-cache',
  Vary: 'Accept-Encoding',
};

/** The size of one TLS record. */
const PART_BYTES = 16 * 1024;

let files: Promise<ServedFiles> | null = null;

/** Answers GET and HEAD requests for `/dashboard` and the paths below it. */
export async function serveDashboard(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const path = (request.url ?? '').split('?', 1)[0];
  if (path === '/dashboard') return end(response, 308, { Location: '/dashboard/' });
  let found: ServedFiles;
  try {
    found = await (files ??= loadPageFiles());
  } catch (error) {
    files = null;
    return end(response, 500, { 'Content-Type': 'text/plain; charset=utf-8' }, notBuilt(error));
  }
  const file = found.get(path.slice('/dashboard/'.length) || 'dashboard.html');
  if (file === undefined) return end(response, 404, { 'Content-Type': 'text/plain; charset=utf-8' }, 'Not found\n');
  const headers: Record<string, string> = { ...HEADERS, ETag: file.etag, 'Content-Type': file.type };
  if (request.headers['if-none-match'] === file.etag) return end(response, 304, headers);
  const compress = /\bgzip\b/.test(String(request.headers['accept-encoding']));
  if (compress) headers['Content-Encoding'] = 'gzip';
  end(response, 200, headers, compress ? file.gzipped : file.plain);
}

function notBuilt(error: unknown): string {
  const cause = isError(error) ? error.message : String(error);
  return `The dashboard cannot be built from its sources: ${cause}\nRun "npm install" in the source directory, or use the npm package.\n`;
}

/** Sends the whole response. Node.js sends no body in answer to HEAD. */
function end(response: ServerResponse, status: number, headers: Record<string, string>, body?: string | Buffer): void {
  const length = body === undefined ? {} : { 'Content-Length': String(Buffer.byteLength(body)) };
  response.writeHead(status, { ...headers, ...length });
  if (Buffer.isBuffer(body)) sendInParts(response, body);
  else response.end(body);
}

/**
 * Writes each part after the kernel has accepted the previous part. All connections share `body`, but TLS keeps an
 * encrypted copy of each write for as long as the client does not read.
 */
function sendInParts(response: ServerResponse, body: Buffer): void {
  if (body.length <= PART_BYTES) return void response.end(body);
  response.write(body.subarray(0, PART_BYTES), (error) => {
    if (error) response.destroy();
    else sendInParts(response, body.subarray(PART_BYTES));
  });
}
