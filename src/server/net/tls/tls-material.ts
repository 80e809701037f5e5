/**
 * Reads and validates the TLS material given by the `tls-*` settings: certificates, keys, protocol versions and
 * ciphers. The checks and error messages match Redis.
 *
 * The result is plain data, so that the thread that read the files can share it with all other threads (tls-store.ts).
 */
import { constants, createPrivateKey, X509Certificate } from 'node:crypto';
import type { SecureVersion } from 'node:tls';
import { authSettings } from '../../../config/listeners.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { SettingName } from '../../../config/settings-table.ts';
import { listCaDirectory, readCaBundle, readPem } from './pem-files.ts';
import { tlsLibrary } from './tls-library.ts';

/** The options of `tls.createSecureContext` that are plain values. */
export interface TlsMaterial {
  cert?: string;
  key?: string;
  passphrase?: string;
  /** One certificate per element. */
  ca: string[];
  ciphers?: string;
  dhparam: string;
  minVersion?: SecureVersion;
  maxVersion?: SecureVersion;
  secureOptions?: number;
  honorCipherOrder?: boolean;
  sessionTimeout?: number;
}

/** Thrown if the settings cannot be applied. The message is a line for the log. */
export class TlsSettingsError extends Error {}

/** The settings that `readTlsMaterial` reads, except tls-auth-clients, which is read for each new connection. */
export const TLS_MATERIAL = [
  ...(['tls-cert-file', 'tls-key-file', 'tls-key-file-pass', 'tls-client-cert-file', 'tls-client-key-file'] as const),
  ...(['tls-client-key-file-pass', 'tls-dh-params-file', 'tls-ca-cert-file', 'tls-ca-cert-dir'] as const),
  ...(['tls-protocols', 'tls-ciphers', 'tls-ciphersuites', 'tls-prefer-server-ciphers'] as const),
  ...(['tls-session-caching', 'tls-session-cache-timeout'] as const),
];

/** The TLS versions in ascending order, each with the bit that switches it off. */
const VERSIONS: readonly [SecureVersion, number][] = [
  ['TLSv1', constants.SSL_OP_NO_TLSv1],
  ['TLSv1.1', constants.SSL_OP_NO_TLSv1_1],
  ['TLSv1.2', constants.SSL_OP_NO_TLSv1_2],
  ['TLSv1.3', constants.SSL_OP_NO_TLSv1_3],
];
/** OpenSSL finds a certificate in a CA directory by the hash of its subject, and ignores all other file names. */
const HASHED_NAME = /^[0-9a-f]{8}\.\d+$/;
const DEFAULT_VERSIONS = 'TLSv1.2 TLSv1.3';
const DEFAULT_CIPHERS = 'DEFAULT';
const DEFAULT_SUITES = 'TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256';

/**
 * Returns the names of the settings that may require client certificates. If only a feature's port uses TLS,
 * tls-auth-clients is excluded, and so needs no CA.
 */
function clientAuthSettings(settings: SettingsStore): SettingName[] {
  const ofPorts = authSettings(settings);
  return ofPorts.length === 0 || settings.flag('tls-cluster') ? ['tls-auth-clients', ...ofPorts] : ofPorts;
}

/**
 * Returns the TLS options for a value of tls-auth-clients. Each mode has its own session id context, because a session
 * established without a certificate must not be resumed where one is required.
 */
export function clientAuthOptions(mode: string) {
  return { requestCert: mode !== 'no', rejectUnauthorized: mode === 'yes', sessionIdContext: `skein ${mode}` };
}

/** Reads and checks the material for connections that this server accepts. Throws TlsSettingsError. */
export function readTlsMaterial(settings: SettingsStore): TlsMaterial {
  for (const name of ['tls-cert-file', 'tls-key-file'] as const)
    if (settings.text(name) === '') throw new TlsSettingsError(`No ${name} configured!`);
  const ca = readAuthorities(settings);
  const asking = clientAuthSettings(settings).find((name) => settings.text(name) !== 'no');
  if (ca === null && asking !== undefined)
    throw new TlsSettingsError(
      `Either tls-ca-cert-file or tls-ca-cert-dir must be specified when ${asking} is enabled!`,
    );
  // Pass an empty CA list rather than none, because Node.js would otherwise trust all public CAs.
  const shared: TlsMaterial = { ca: ca ?? [], dhparam: 'auto', ...versions(settings.text('tls-protocols')) };
  const server = withKeyPair(settings, shared, 'tls-cert-file', 'tls-key-file', 'tls-key-file-pass');
  if (settings.text('tls-client-cert-file') !== '' && settings.text('tls-client-key-file') !== '')
    withKeyPair(settings, shared, 'tls-client-cert-file', 'tls-client-key-file', 'tls-client-key-file-pass');
  const caches = settings.flag('tls-session-caching');
  return {
    ...withDhParams(settings, withCiphers(settings, server)),
    secureOptions:
      (server.secureOptions ?? 0) | constants.SSL_OP_NO_RENEGOTIATION | (caches ? 0 : constants.SSL_OP_NO_TICKET),
    honorCipherOrder: settings.flag('tls-prefer-server-ciphers'),
    sessionTimeout: settings.number('tls-session-cache-timeout'),
  };
}

/** Reads and checks the material for connections that this server opens. Throws TlsSettingsError. */
export function readClientMaterial(settings: SettingsStore): TlsMaterial {
  const shared = { ca: readAuthorities(settings) ?? [], dhparam: 'auto', ...versions(settings.text('tls-protocols')) };
  const hasOwn = settings.text('tls-client-cert-file') !== '' && settings.text('tls-client-key-file') !== '';
  // A client certificate is optional, because a master need not request one from its replicas.
  if (!hasOwn && settings.text('tls-cert-file') === '') return withCiphers(settings, shared);
  const pair = hasOwn
    ? withKeyPair(settings, shared, 'tls-client-cert-file', 'tls-client-key-file', 'tls-client-key-file-pass')
    : withKeyPair(settings, shared, 'tls-cert-file', 'tls-key-file', 'tls-key-file-pass');
  return withCiphers(settings, pair);
}

/** Returns the material if the TLS library accepts it. Otherwise throws an error that begins with `title`. */
function accepted(material: TlsMaterial, title: string): TlsMaterial {
  try {
    tlsLibrary().createSecureContext(material);
    return material;
  } catch (error) {
    throw new TlsSettingsError(`${title}: ${(error as Error).message}`);
  }
}

/**
 * Returns true if the operator has configured trusted CAs. An empty CA directory also counts, in which case no CA is
 * trusted.
 */
export function namesAuthorities(settings: SettingsStore): boolean {
  return settings.text('tls-ca-cert-file') !== '' || settings.text('tls-ca-cert-dir') !== '';
}

/** Returns the CA certificates, or null if none are configured. */
function readAuthorities(settings: SettingsStore): string[] | null {
  if (!namesAuthorities(settings)) return null;
  const file = settings.path('tls-ca-cert-file');
  const directory = settings.path('tls-ca-cert-dir');
  try {
    const paths = file === '' ? [] : [file];
    if (directory !== '') paths.push(...listCaDirectory(directory, HASHED_NAME));
    return paths.flatMap(readCaBundle);
  } catch (error) {
    throw new TlsSettingsError(`Failed to configure CA certificate(s) file/directory: ${(error as Error).message}`);
  }
}

/** Returns the text of the file that a setting names. */
function readNamed(settings: SettingsStore, name: SettingName, title: string): string {
  const path = settings.path(name);
  try {
    return readPem(path);
  } catch (error) {
    throw new TlsSettingsError(`${title} ${path}: ${(error as Error).message}`);
  }
}

function withKeyPair(
  settings: SettingsStore,
  shared: TlsMaterial,
  certName: SettingName,
  keyName: SettingName,
  passName: SettingName,
): TlsMaterial {
  const certTitle = 'Failed to load certificate:';
  const cert = readNamed(settings, certName, certTitle);
  // Reject an empty file, which node:tls would treat as no certificate. A file is briefly empty while it is being
  // renewed.
  if (cert === '') throw new TlsSettingsError(`${certTitle} ${settings.path(certName)}: the file is empty`);
  const withCert = accepted({ ...shared, cert }, `${certTitle} ${settings.path(certName)}`);
  const keyTitle = 'Failed to load private key:';
  const key = readNamed(settings, keyName, keyTitle);
  if (key === '') throw new TlsSettingsError(`${keyTitle} ${settings.path(keyName)}: the file is empty`);
  const passphrase = Buffer.from(settings.text(passName), 'latin1').toString('utf8');
  const both = accepted({ ...withCert, key, passphrase }, `${keyTitle} ${settings.path(keyName)}`);
  // Check explicitly that the key matches: node:tls accepts a key and a certificate of different types, and then finds
  // no key for the certificate.
  if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey({ key, passphrase })))
    throw new TlsSettingsError(`${keyTitle} ${settings.path(keyName)}: it does not belong to the certificate`);
  return both;
}

function versions(text: string): Pick<TlsMaterial, 'minVersion' | 'maxVersion' | 'secureOptions'> {
  const names = (text || DEFAULT_VERSIONS).toLowerCase().split(' ');
  const known = VERSIONS.map(([name]) => name.toLowerCase());
  if (!names.every((name) => known.includes(name)))
    throw new TlsSettingsError(
      "Invalid tls-protocols specified. Use a combination of 'TLSv1', 'TLSv1.1', 'TLSv1.2' and 'TLSv1.3'.",
    );
  const allowed = VERSIONS.filter((_, i) => names.includes(known[i]));
  const off = VERSIONS.filter((_, i) => !names.includes(known[i])).reduce((bits, [, bit]) => bits | bit, 0);
  return { minVersion: allowed[0][0], maxVersion: allowed.at(-1)![0], secureOptions: off };
}

/**
 * Node.js takes both cipher lists as one string, and assigns the names that begin with TLS_ to TLS 1.3. As in Redis, a
 * name in the list of the wrong version must enable nothing, and each list needs at least one valid name.
 */
function withCiphers(settings: SettingsStore, material: TlsMaterial): TlsMaterial {
  // Prefix TLS_* names with a space, which OpenSSL skips, so that Node.js leaves them in the TLS 1.2 list.
  const ciphers = (settings.text('tls-ciphers') || DEFAULT_CIPHERS).replace(/(^|:)(?=!?TLS_)/g, '$1 ');
  const withOld = accepted({ ...material, ciphers: `${DEFAULT_SUITES}:${ciphers}` }, 'Failed to configure ciphers');
  const names = (settings.text('tls-ciphersuites') || DEFAULT_SUITES).split(':').map((name) => name.trim());
  const suites = names.filter((name) => name.startsWith('TLS_')).join(':');
  if (suites === '') throw new TlsSettingsError(`Failed to configure ciphersuites: ${names.join(':')}`);
  return accepted({ ...withOld, ciphers: `${suites}:${ciphers}` }, 'Failed to configure ciphersuites');
}

function withDhParams(settings: SettingsStore, material: TlsMaterial): TlsMaterial {
  if (settings.text('tls-dh-params-file') === '') return material;
  const dhparam = readNamed(settings, 'tls-dh-params-file', 'Failed to load');
  const title = `${settings.path('tls-dh-params-file')}: failed to read DH params.`;
  // Node.js ignores a file without DH parameters.
  if (!/^\uFEFF?-----BEGIN (X9\.42 )?DH PARAMETERS-----/m.test(dhparam)) throw new TlsSettingsError(title);
  return accepted({ ...material, dhparam }, title);
}
