/** The dashboard's files, prepared for serving: gzip-compressed, and with an ETag for cache revalidation. */
import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { PageFile } from './page-build.ts';
import { pageSource } from './page-source.ts';

const TYPES: Readonly<Record<string, string>> = {
  'dashboard.html': 'text/html; charset=utf-8',
  'dashboard.css': 'text/css; charset=utf-8',
  'dashboard.js': 'text/javascript; charset=utf-8',
  'icon.svg': 'image/svg+xml',
};

export interface ServedFile {
  readonly type: string;
  readonly etag: string;
  readonly plain: Buffer;
  readonly gzipped: Buffer;
}

export type ServedFiles = ReadonlyMap<string, ServedFile>;

/** Returns the files by name. Rejects if the page can neither be found nor built. */
export async function loadPageFiles(): Promise<ServedFiles> {
  const files = await pageSource(Object.keys(TYPES));
  return new Map(await Promise.all(files.map(async (file) => [file.name, await prepared(file)] as const)));
}

async function prepared({ name, text }: PageFile): Promise<ServedFile> {
  const plain = Buffer.from(text);
  const etag = `"${createHash('sha256').update(plain).digest('base64url').slice(0, 22)}"`;
  return { type: TYPES[name], etag, plain, gzipped: await promisify(gzip)(plain, { level: 9 }) };
}
