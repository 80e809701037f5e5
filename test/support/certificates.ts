/**
 * Creates X.509 certificates for TLS tests without an external program. Node.js can read certificates, but cannot write
 * them.
 *
 * A certificate is a tree of DER values: a tag, the length, the content (RFC 5280).
 */
import { generateKeyPairSync, type KeyObject, randomBytes, sign } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Certificate {
  readonly name: string;
  readonly cert: string;
  readonly key: string;
  readonly privateKey: KeyObject;
}

const TAG = { boolean: 1, integer: 2, bits: 3, bytes: 4, oid: 6, utf8: 12, time: 24, sequence: 48, set: 49 } as const;

function der(tag: number, ...parts: (Buffer | string | readonly number[])[]): Buffer {
  const content = Buffer.concat(
    parts.map((part) => (typeof part === 'string' ? Buffer.from(part) : Buffer.from(part))),
  );
  const { length } = content;
  const head = length < 128 ? [tag, length] : [tag, 0x82, length >> 8, length & 255];
  return Buffer.concat([Buffer.from(head), content]);
}

const sequence = (...parts: Buffer[]): Buffer => der(TAG.sequence, ...parts);
const SHA256_WITH = {
  rsa: sequence(der(TAG.oid, [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 11]), Buffer.from([5, 0])),
  ec: sequence(der(TAG.oid, [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2])),
};
const COMMON_NAME = [0x55, 4, 3];
const BASIC_CONSTRAINTS = [0x55, 29, 19];
const ALTERNATIVE_NAMES = [0x55, 29, 17];
const UNKNOWN_EXTENSION = [0x2a, 3, 4];
const YEAR_MS = 365 * 86_400_000;

const nameOf = (name: string): Buffer =>
  sequence(der(TAG.set, sequence(der(TAG.oid, COMMON_NAME), der(TAG.utf8, name))));

/** Encodes a time in the form 20250102030405Z. */
const timeOf = (ms: number): Buffer => der(TAG.time, `${new Date(ms).toISOString().replace(/\D/g, '').slice(0, 14)}Z`);

const extension = (oid: readonly number[], content: Buffer): Buffer =>
  sequence(der(TAG.oid, oid), der(TAG.bytes, content));

function pem(title: string, bytes: Buffer): string {
  const lines = bytes.toString('base64').match(/.{1,64}/g) ?? [];
  return `-----BEGIN ${title}-----\n${lines.join('\n')}\n-----END ${title}-----\n`;
}

/**
 * Creates a certificate for localhost, signed by `issuer`. Without an issuer it is a self-signed CA certificate. `kind`
 * is the key type: RSA is more common on servers, but slower. `uris` are additional subject alternative names.
 * `validFromMs` is the start of the two-year validity period. `note` is the content of a dummy extension with an
 * unknown OID.
 */
export function makeCertificate(
  name: string,
  issuer?: Certificate,
  kind: 'ec' | 'rsa' = 'ec',
  { uris = [] as string[], validFromMs = Date.now() - YEAR_MS, note = '' } = {},
): Certificate {
  const { publicKey, privateKey } =
    kind === 'ec'
      ? generateKeyPairSync('ec', { namedCurve: 'P-256' })
      : generateKeyPairSync('rsa', { modulusLength: 2048 });
  const signer = issuer?.privateKey ?? privateKey;
  const algorithm = SHA256_WITH[signer.asymmetricKeyType === 'rsa' ? 'rsa' : 'ec'];
  const isAuthority = issuer === undefined;
  const body = sequence(
    der(0xa0, der(TAG.integer, [2])),
    der(TAG.integer, [1], randomBytes(8)),
    algorithm,
    nameOf(issuer?.name ?? name),
    sequence(timeOf(validFromMs), timeOf(validFromMs + 2 * YEAR_MS)),
    nameOf(name),
    publicKey.export({ type: 'spki', format: 'der' }),
    der(
      0xa3,
      sequence(
        ...(note === '' ? [] : [extension(UNKNOWN_EXTENSION, Buffer.from(note))]),
        extension(BASIC_CONSTRAINTS, isAuthority ? sequence(der(TAG.boolean, [255])) : sequence()),
        extension(
          ALTERNATIVE_NAMES,
          sequence(der(0x82, 'localhost'), der(0x87, [127, 0, 0, 1]), ...uris.map((uri) => der(0x86, uri))),
        ),
      ),
    ),
  );
  const whole = sequence(body, algorithm, der(TAG.bits, [0], sign('sha256', body, signer)));
  const key = privateKey.export({ type: 'pkcs8', format: 'pem' }) as string;
  return { name, cert: pem('CERTIFICATE', whole), key, privateKey };
}

/** Writes `<name>.crt` and `<name>.key`. Returns their paths. */
export function writeCertificate(directory: string, { name, cert, key }: Certificate): { cert: string; key: string } {
  mkdirSync(directory, { recursive: true });
  const paths = { cert: join(directory, `${name}.crt`), key: join(directory, `${name}.key`) };
  writeFileSync(paths.cert, cert);
  writeFileSync(paths.key, key);
  return paths;
}
