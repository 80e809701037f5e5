/** Implements tls-auth-clients-user: authenticates a client as the ACL user named in its certificate. */
import { X509Certificate } from 'node:crypto';
import type { PeerCertificate, TLSSocket } from 'node:tls';
import { logIn } from '../../../engine/api/session/authentication.ts';
import { recordRefusal } from '../../../engine/api/session/refusals.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { SslConnection } from '../../../env/tls/ssl-connection.ts';
import { certificateError } from '../node-internals/tls-accepting.ts';
import { tlsLibrary } from './tls-library.ts';

const URI = 'URI:';

/**
 * Authenticates a new session as the first enabled user that its certificate names. If the names match no enabled user,
 * the session keeps the default user, and the failure is recorded in the ACL LOG. Any valid certificate replaces a
 * generated password.
 */
export function logInByCertificate(session: Session, tls: TLSSocket | SslConnection): void {
  const { settings, users } = session.server;
  if (users.hasOnlyGeneratedPasswords && validCertificate(tls)?.raw !== undefined) session.vouchFor();
  const field = settings.text('tls-auth-clients-user');
  const certificate = field === 'off' ? null : validCertificate(tls);
  if (certificate === null) return;
  const { subject, subjectaltname } = certificate;
  const texts = field === 'CN' ? [subject?.CN ?? []].flat().slice(0, 1) : urisOf(subjectaltname ?? '');
  const names = texts.map((text) => Buffer.from(text).toString('latin1'));
  const user = names.map((name) => users.find(name)).find((one) => one?.isOn);
  if (user) logIn(session, (session.certifiedUser = user));
  else if (names.length > 0) recordRefusal(session, 'tls-cert', '', false, names[0]);
}

/**
 * Returns the client's verified certificate, or null if the handshake succeeded without one, as tls-auth-clients may
 * allow.
 */
function validCertificate(tls: TLSSocket | SslConnection): PeerCertificate | null {
  if (!(tls instanceof SslConnection)) return certificateError(tls) ? null : tls.getPeerCertificate();
  const bytes = tls.certificate();
  if (bytes === null) return null;
  // Load node:tls first. Otherwise `toLegacyObject` loads its internal modules in an order that leaves some node:tls
  // functions permanently undefined.
  tlsLibrary();
  return new X509Certificate(bytes).toLegacyObject();
}

/**
 * Returns the URIs in a subjectAltName string. Node.js encodes a name with special characters as a JSON string, with
 * its commas escaped.
 */
function urisOf(alternativeNames: string): string[] {
  const uris = alternativeNames.split(', ').flatMap((name) => (name.startsWith(URI) ? name.slice(URI.length) : []));
  return uris.map((uri) => (uri.startsWith('"') ? (JSON.parse(uri) as string) : uri));
}
