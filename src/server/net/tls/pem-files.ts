/** Reads certificates and keys from PEM files. */
import { X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

const BLOCK_START = /^(?=\uFEFF?-----BEGIN )/m;
const CERTIFICATE_START = /^\uFEFF?-----BEGIN (TRUSTED |X509 )?CERTIFICATE-----/;

/**
 * Returns the text of a PEM file. Node.js passes strings to OpenSSL as UTF-8, so any other decoding would corrupt a
 * byte order mark, and OpenSSL would skip the block after it. Throws file system errors.
 */
export function readPem(path: string): string {
  return readFileSync(path, 'utf8');
}

/**
 * Returns the certificates of a CA bundle, one PEM block each. Throws if the file has no certificate or a damaged one.
 * Given a whole bundle, Node.js would silently drop all certificates from the first damaged block on.
 */
export function readCaBundle(path: string): string[] {
  const blocks = readPem(path).split(BLOCK_START);
  const certificates = blocks.filter((block) => CERTIFICATE_START.test(block));
  if (certificates.length === 0) throw new Error(`${path} contains no certificate`);
  for (const [index, certificate] of certificates.entries()) {
    try {
      new X509Certificate(certificate);
    } catch (cause) {
      throw new Error(`certificate ${index + 1} in ${path} is damaged: ${(cause as Error).message}`, { cause });
    }
  }
  return certificates;
}

/**
 * Returns the paths of the files in a CA directory whose names match. Like OpenSSL, it ignores subdirectories, and the
 * dangling links that remain when a CA is removed. Throws other file system errors.
 */
export function listCaDirectory(directory: string, namePattern = /./): string[] {
  const paths = readdirSync(directory)
    .filter((name) => namePattern.test(name))
    .map((name) => join(directory, name));
  return paths.filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
}
