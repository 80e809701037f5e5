/** Settings for TLS. src/server/net/tls/tls-material.ts reads them. */
import { choice, INT_MAX, integer, text, yesNo } from './setting.ts';

const FILE = { namesFile: true, implemented: true } as const;

export const TLS_SETTINGS = [
  integer('tls-port', 0, 0, 65535, 'TCP port for TLS, in addition to `port` or instead of it. 0 = none.', {
    implemented: true,
    opensSockets: true,
  }),
  text('tls-cert-file', '', 'Server certificate (PEM), followed by any intermediate certificates.', FILE),
  text('tls-key-file', '', 'Private key of the server (PEM).', FILE),
  text('tls-key-file-pass', '', 'Passphrase of tls-key-file.', { isSecret: true, implemented: true }),
  text('tls-client-cert-file', '', 'Certificate for outgoing connections. If not set, tls-cert-file is used.', FILE),
  text('tls-client-key-file', '', 'Private key for outgoing connections.', FILE),
  text('tls-client-key-file-pass', '', 'Passphrase of tls-client-key-file.', { isSecret: true, implemented: true }),
  text('tls-dh-params-file', '', 'Diffie-Hellman parameters (PEM). If not set, the TLS library chooses them.', FILE),
  text('tls-ca-cert-file', '', 'File with the certificates of the trusted certificate authorities (CAs).', FILE),
  text(
    'tls-ca-cert-dir',
    '',
    'Directory with the certificates of the trusted CAs, with the file names that `openssl rehash` creates.',
    FILE,
  ),
  choice(
    'tls-auth-clients',
    ['no', 'yes', 'optional'],
    'yes',
    'Whether TLS clients need a certificate. optional = a certificate is verified if the client presents one.',
    { implemented: true },
  ),
  choice(
    'tls-auth-clients-user',
    ['CN', 'URI', 'off'],
    'off',
    'Authenticate a client as the ACL user named by its certificate: CN = the common name, URI = a URI among the subject alternative names. If no such user exists, the client starts as the default user.',
    { implemented: true },
  ),
  integer(
    'tls-auto-reload-interval',
    0,
    0,
    INT_MAX,
    'Seconds between checks whether the certificate and key files have changed. New connections then use the updated files. 0 = never.',
    { implemented: true },
  ),
  yesNo('tls-cluster', 'no', 'Use TLS for all links to other nodes, and for MIGRATE.', { implemented: true }),
  text(
    'tls-protocols',
    '',
    'Allowed versions: any of TLSv1, TLSv1.1, TLSv1.2 and TLSv1.3. Empty = TLSv1.2 and TLSv1.3.',
    {
      implemented: true,
    },
  ),
  text('tls-ciphers', '', 'Ciphers for TLS 1.2 and older, in OpenSSL notation.', { implemented: true }),
  text('tls-ciphersuites', '', 'Cipher suites for TLS 1.3.', { implemented: true }),
  yesNo('tls-prefer-server-ciphers', 'no', "Prefer the server's order of ciphers to the client's.", {
    implemented: true,
  }),
  yesNo('tls-session-caching', 'yes', 'Let clients resume TLS sessions, which saves most of the work of a handshake.', {
    implemented: true,
  }),
  integer(
    'tls-session-cache-size',
    20480,
    0,
    INT_MAX,
    'Number of sessions that Redis keeps for clients without session tickets. Skein resumes sessions with tickets, which need no server-side cache.',
  ),
  integer('tls-session-cache-timeout', 300, 0, INT_MAX, 'Seconds for which a client can resume a TLS session.', {
    implemented: true,
  }),
] as const;
